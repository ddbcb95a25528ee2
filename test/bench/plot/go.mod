module github.com/bulkhead-firewall/bulkhead/test/bench/plot

go 1.25.0

require golang.org/x/image v0.33.0
