#!/bin/sh
# After a removal, of a deb ("remove") or rpm ("0"); a deb's "purge" takes what was learned, too.
set -e
if [ -d /run/systemd/system ]; then
  systemctl daemon-reload
fi
case "$1" in remove | 0 | purge) rm -rf /run/bulkhead /run/bulkhead-holder ;; esac
case "$1" in purge) rm -rf /var/lib/bulkhead /var/log/bulkhead ;; esac
case "$1" in remove | 0 | purge) rmdir /etc/bulkhead 2>/dev/null || true ;; esac # unless it holds a configuration
