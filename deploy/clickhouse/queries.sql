-- Who called shop/db during the last day? Both ends report a call, so this counts only the server's rows.
SELECT client, clientWorkload, protocol, port, verdict, rule, min(time) AS earliest, max(last) AS latest, sum(connections) AS total
FROM bulkhead FINAL
WHERE kind = 'calls' AND direction = 'ingress' AND server = 'shop/db' AND last >= now() - INTERVAL 1 DAY
GROUP BY client, clientWorkload, protocol, port, verdict, rule
ORDER BY earliest;

-- When was shop/db not isolated during the last 30 days, and when is the record incomplete?
SELECT time, last, node, kind, workload, status, reason
FROM bulkhead FINAL
WHERE last >= now() - INTERVAL 30 DAY AND (kind = 'gaps' OR (kind = 'protection' AND service = 'shop/db'
    AND (status != 'enforced' OR NOT visitParamExtractBool(line, 'ingress') OR visitParamExtractBool(line, 'anyClient'))))
ORDER BY time;

-- Which changes widened shop/db, and who made them? Each node that ran it has a row.
SELECT time, node, who, cause, line
FROM bulkhead FINAL
WHERE kind = 'changes' AND position(line, '"service":"shop/db"') > 0
ORDER BY time;
