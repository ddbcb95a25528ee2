#!/bin/sh
# Runs before a deb or rpm is unpacked. dpkg passes postinstall the same arguments for an upgrade and for an
# installation after "apt remove"; only this script can distinguish them.
set -e
if [ "$1" = install ] && [ -n "$2" ]; then
  mkdir -p /var/lib/bulkhead
  touch /var/lib/bulkhead/reinstalled
fi
