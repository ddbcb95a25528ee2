module github.com/bulkhead-firewall/bulkhead/test/bench/plot

go 1.27.0

require golang.org/x/image v0.49.0
