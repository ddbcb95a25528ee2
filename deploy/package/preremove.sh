#!/bin/sh
# Before a removal, of a deb ("remove") or rpm ("0"). An upgrade keeps everything as it is.
set -e
case "$1" in remove | 0) ;; *) exit 0 ;; esac
# First the runtimes: they must not call what is gone.
bulkhead-cni uninstall
if [ -d /run/systemd/system ]; then
  systemctl stop bulkheadd.service
fi
# shellcheck disable=SC3013 # dash, bash and busybox have -ef
if [ /proc/1/root -ef / ]; then # else it is an image's folder, and the rules are those of the host that makes it
  if bulkheadd --check-config >/dev/null; then
    bulkheadd release
  else # a broken configuration must not prevent the removal
    bulkheadd release --config /dev/null
  fi
fi
if [ -d /run/systemd/system ]; then
  systemctl stop bulkhead-holder.service bulkhead-cni.service
fi
if command -v systemctl >/dev/null; then
  systemctl disable -q bulkheadd.service bulkhead-holder.service bulkhead-cni.service
fi
