-- Tables for the history that Bulkhead's nodes export. Use one database for each cluster. Create the tables first, and
-- then give each daemon this sink:
--
-- webhook: http://HOST:8123/?query=INSERT+INTO+bulkhead_input+FORMAT+CSV&format_csv_delimiter=%01
-- flows: true
--
-- That URL writes to the database "default" as the user "default". For others, put USER:PASSWORD@ before the host, append
-- &database=NAME, and keep the URL in a file that the sink names as file://PATH. That user needs INSERT and SELECT on
-- bulkhead_input, and INSERT on bulkhead.
--
-- JSON never contains that delimiter, so each line arrives as one value, whatever fields it has.
CREATE TABLE IF NOT EXISTS bulkhead_input (line String) ENGINE = Null;

-- A row can arrive twice. Merges remove the copy, and FINAL hides it until then.
-- If this fails because an earlier release has created a view of that name, follow migrate.sql.
CREATE TABLE bulkhead (
    line String, id String, kind String, node String,
    time DateTime, last DateTime, firstMilli Int64, lastMilli Int64,
    workload String, mode String,
    direction String, client String, clientWorkload String, clientIP String,
    server String, serverIP String, serverName String, backend String,
    protocol String, port UInt16, verdict String, rule String, connections UInt64,
    service String, status String, reason String, cause String, who String, born UInt64
) ENGINE = ReplacingMergeTree PARTITION BY toYYYYMM(time) ORDER BY (kind, toDate(last), server, time, id);

CREATE MATERIALIZED VIEW bulkhead_parser TO bulkhead
AS SELECT
    line,
    visitParamExtractString(line, 'id') AS id,
    visitParamExtractString(line, 'kind') AS kind,
    visitParamExtractString(line, 'node') AS node,
    parseDateTimeBestEffortOrZero(visitParamExtractString(line, 'time')) AS time,
    greatest(time, parseDateTimeBestEffortOrZero(visitParamExtractString(line, 'last'))) AS last,
    toInt64(toUInt32(time)) * 1000
        + toInt64(round(1000 * toFloat64OrZero(extract(visitParamExtractString(line, 'time'), '[.][0-9]+')))) AS firstMilli,
    greatest(firstMilli, toInt64(toUInt32(last)) * 1000
        + toInt64(round(1000 * toFloat64OrZero(extract(visitParamExtractString(line, 'last'), '[.][0-9]+'))))) AS lastMilli,
    visitParamExtractString(line, 'workload') AS workload,
    visitParamExtractString(line, 'mode') AS mode,
    -- calls
    visitParamExtractString(line, 'direction') AS direction,
    visitParamExtractString(line, 'client') AS client,
    visitParamExtractString(line, 'clientWorkload') AS clientWorkload,
    visitParamExtractString(line, 'clientIP') AS clientIP,
    visitParamExtractString(line, 'server') AS server,
    visitParamExtractString(line, 'serverIP') AS serverIP,
    visitParamExtractString(line, 'serverName') AS serverName,
    visitParamExtractString(line, 'backend') AS backend,
    visitParamExtractString(line, 'protocol') AS protocol,
    toUInt16(visitParamExtractUInt(line, 'port')) AS port,
    visitParamExtractString(line, 'verdict') AS verdict,
    visitParamExtractString(line, 'rule') AS rule,
    visitParamExtractUInt(line, 'count') AS connections,
    -- protection and gaps
    visitParamExtractString(line, 'service') AS service,
    visitParamExtractString(line, 'status') AS status,
    visitParamExtractString(line, 'reason') AS reason,
    -- changes
    visitParamExtractString(line, 'cause') AS cause,
    visitParamExtractString(line, 'who') AS who,
    -- exported: the marks that show how far the history of a node has arrived
    visitParamExtractUInt(line, 'born') AS born
FROM bulkhead_input
-- The sink also posts alerts, which are left out.
WHERE kind IN ('calls', 'changes', 'protection', 'gaps', 'exported');

-- The retention. To change it, run this statement again with another interval. Debian's ClickHouse 18 has no TTL; there,
-- remove each month with: ALTER TABLE bulkhead DROP PARTITION 202601
ALTER TABLE bulkhead MODIFY TTL last + INTERVAL 400 DAY;
