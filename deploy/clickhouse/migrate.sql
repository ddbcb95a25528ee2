-- Moves the rows of an earlier release, in which "bulkhead" was a view without a retention. The daemons may keep sending.
RENAME TABLE bulkhead TO bulkhead_old;

-- Now run tables.sql, with the retention that you want, and then the rest of this file.
INSERT INTO bulkhead_input SELECT line FROM bulkhead_old;

DROP TABLE bulkhead_old;
