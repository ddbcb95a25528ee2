-- Moves the rows of an earlier release, in which "bulkhead" was a view without a retention. The daemons may keep sending.
-- If "SHOW TABLES" lists bulkhead_parser, the tables are current, and need no migration.
-- It needs space for three copies of the rows. Run one statement at a time, and stop at any error.
CREATE MATERIALIZED VIEW bulkhead_old ENGINE = MergeTree ORDER BY tuple() AS SELECT line FROM bulkhead_input;

INSERT INTO bulkhead_old SELECT line FROM bulkhead;

DROP TABLE IF EXISTS bulkhead_parser;

DROP TABLE bulkhead;

-- Now run tables.sql, with the retention that you want, and then the rest of this file.
INSERT INTO bulkhead_input SELECT line FROM bulkhead_old;

DROP TABLE bulkhead_old;
