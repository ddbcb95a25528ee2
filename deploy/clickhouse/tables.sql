-- Tables for the history that Bulkhead's nodes export. Create both, and then give each daemon this sink:
--
-- webhook: http://HOST:8123/?query=INSERT+INTO+bulkhead_input+FORMAT+CSV&format_csv_delimiter=%01
-- flows: true
--
-- JSON never contains that delimiter, so each line arrives as one value, whatever fields it has.
CREATE TABLE IF NOT EXISTS bulkhead_input (line String) ENGINE = Null;

-- A row can arrive twice. Merges remove the copy, and FINAL hides it until then.
CREATE MATERIALIZED VIEW IF NOT EXISTS bulkhead
ENGINE = ReplacingMergeTree PARTITION BY toYYYYMM(time) ORDER BY (kind, server, time, id)
AS SELECT
    line,
    visitParamExtractString(line, 'id') AS id,
    visitParamExtractString(line, 'kind') AS kind,
    visitParamExtractString(line, 'node') AS node,
    parseDateTimeBestEffortOrZero(visitParamExtractString(line, 'time')) AS time,
    parseDateTimeBestEffortOrZero(visitParamExtractString(line, 'last')) AS last,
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
    visitParamExtractString(line, 'who') AS who
FROM bulkhead_input
-- The sink also posts alerts, which are left out.
WHERE kind IN ('calls', 'changes', 'protection', 'gaps');
