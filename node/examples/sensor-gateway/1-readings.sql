-- A sensor numbers its readings, so a reading that is sent twice is stored once.
CREATE TABLE reading (
    id INTEGER PRIMARY KEY,
    sensor TEXT NOT NULL,
    number INTEGER NOT NULL,
    -- Infinite values could make a total NULL, and the summary job would then fail on every run.
    value REAL NOT NULL CHECK (abs(value) < 1e15),
    UNIQUE (sensor, number)
);
