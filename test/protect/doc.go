// Package protect tests "bulkhead protect" on a host, with a real daemon and real packets.
package protect
