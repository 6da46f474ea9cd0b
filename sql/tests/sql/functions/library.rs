//! The functions of common extensions and of Django. The Python package's tests compare the latter with Django's own.

use crate::support::play;

#[test]
fn hashes_and_base64() {
    play("
        SELECT md5('abc'), md5(x'616263') = md5('abc'), md5(1) = md5('1'), md5(NULL) IS NULL => 900150983cd24fb0d6963f7d28e17f72|1|1|1
        SELECT sha1('abc') => a9993e364706816aba3e25717850c26c9cd0d89d
        SELECT SHA256('abc') => ba7816bf8f01cfea414140de5dae2223b00361a396177a9cb410ff61f20015ad
        SELECT length(sha224('')), length(sha384('')), length(sha512(zeroblob(200000))) => 56|96|128
        SELECT md5('a', 'b') => !wrong number of arguments to function md5()
        SELECT base64_encode('foob'), hex(base64_decode(' Zm9v Yg')), typeof(base64_decode('')) => Zm9vYg==|666F6F62|blob
        SELECT base64_decode('Zm9v!') => !base64_decode(): the argument is not valid Base64
        SELECT instr(t, char(10)), length(t), base64(t) = zeroblob(55) FROM (SELECT base64(zeroblob(55)) t) => 73|78|1
    ");
}

#[test]
fn regular_expressions_replace_every_match() {
    play(
        r"
        SELECT regexp_replace('a1b22', '(\d+)', '<$1x>'), regexp_replace('ab', '', '-') => a<1x>b<22x>|-a-b-
        SELECT regexp_replace('ab', '(?<first>a)|(c)', '${first}$2$$$0$') => a$a$b
        SELECT regexp_replace(120, '0', 5), regexp_replace('a', 'a', NULL) IS NULL => 125|1
        SELECT regexp_replace('a', '(a)', '$2') => !the pattern has no group
        SELECT regexp_replace('a', '(', '') => !invalid REGEXP pattern
    ",
    );
}

#[test]
fn aggregates_ignore_null() {
    play("
        CREATE TABLE t(k, v)
        INSERT INTO t VALUES (1, NULL), (1, 2), (1, 4.0), (1, '6'), (2, 5), (3, NULL)
        SELECT variance(v) = 4, var_samp(v) = 4, stdev(v) = 2, stddev_samp(v) = stddev(v) FROM t WHERE k = 1 => 1|1|1|1
        SELECT avg(v) + STDDEV(v) = 6, stddev(v) FILTER (WHERE v <> 4) > 2 FROM t WHERE k = 1 HAVING avg(v) > stddev(v) => 1|1
        SELECT var_pop(v) = 0, stddev_pop(v) = 0, variance(v) IS NULL FROM t WHERE k = 2 => 1|1|1
        SELECT var_pop(v) IS NULL, bit_or(v) IS NULL, any_value(v) IS NULL FROM t WHERE k >= 3 => 1|1|1
        SELECT bit_and(v), bit_or(v), bit_xor(v), any_value(v) FROM t WHERE k = 1 => 0|6|0|2
        SELECT variance(v + 1e12) = 4 FROM t WHERE k = 1 => 1
        CREATE VIEW w AS SELECT k, variance(v * 2) s FROM t GROUP BY k
        SELECT k FROM w WHERE s = 16 => 1
        SELECT k FROM t WHERE variance(v) => !misuse of aggregate
    ");
}

#[test]
fn volatile_functions_run_for_each_row_once() {
    play("
        CREATE TABLE t AS SELECT value FROM generate_series(1, 200)
        SELECT count(DISTINCT rand()), count(DISTINCT uuidv4()), count(DISTINCT uuidv7()) FROM t => 200|200|200
        SELECT sum(r = r AND r >= 0 AND r < 1), count(DISTINCT r) FROM (SELECT rand() r FROM t) => 200|200
    ");
}

#[test]
fn stored_data_cannot_depend_on_them() {
    play(
        "
        CREATE TABLE t(a, b DEFAULT (md5('')))
        CREATE INDEX i ON t(md5(a)) => !functions that SQLite lacks
        CREATE TABLE u(a CHECK (sha1(a) > '')) => !functions that SQLite lacks
        INSERT INTO t(a) VALUES (1) RETURNING b => d41d8cd98f00b204e9800998ecf8427e
    ",
    );
}

#[test]
fn dates_of_django() {
    play("
        SELECT django_datetime_extract('hour', '2024-03-31 01:30:00', 'UTC+05:30', 'UTC') => 7
        SELECT django_datetime_trunc('week', '2021-01-01 10:00:00.5', NULL, NULL) => 2020-12-28 00:00:00
        SELECT django_date_extract('iso_year', '2021-01-01'), django_date_extract('day', 'no date') IS NULL => 2020|1
        SELECT django_format_dtdelta('-', '2024-03-01 00:00:00', 1) => 2024-02-29 23:59:59.999999
        SELECT django_format_dtdelta('-', 0, 1) => -1 day, 23:59:59.999999
        SELECT django_format_dtdelta('+', '9999-12-31', 86400000000) => !not a valid date
        SELECT django_timestamp_diff('2024-01-02', '2024-01-01'), django_time_diff('00:00:01', '00:00:00.25') => 86400000000|750000
        SELECT django_datetime_cast_date('2024-01-01 00:00:00', 'Atlantis/Capital', 'UTC') => !no time zone
        SELECT django_date_trunc('eon', '2024-01-01', NULL, NULL) => !unsupported unit
    ");
}
