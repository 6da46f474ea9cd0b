-- A sensor numbers its readings, so a reading that is sent twice is stored once.
CREATE TABLE reading (
    id INTEGER PRIMARY KEY,
    sensor TEXT NOT NULL,
    number INTEGER NOT NULL,
    value REAL NOT NULL,
    UNIQUE (sensor, number)
);
