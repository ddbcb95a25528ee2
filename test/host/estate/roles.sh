#!/bin/sh
# roles.sh ROLE: the programs of the estate's containers. They leave their evidence in /estate/log.
log=/estate/log

# Once the estate enforces, every container begins with a call that policy denies.
if [ -e $log/enforced ] && [ "$1" != serve-db ]; then
  while :; do
    echo "denied from $1" | timeout 1 nc 192.0.2.1 9999
    sleep 2
  done 2>/dev/null &
fi

case $1 in
proxy)
  nc -ll -p 80 -e nc shop 80 &
  exec nc -ll -p 81 -e nc blog 80
  ;;
db) exec nc -ll -p 5432 -e "$0" serve-db ;;
serve-db)
  while read -r line; do
    case $line in denied*) echo "$line" >>$log/delivered ;; esac
    echo "$line"
  done
  ;;
app) # It keeps one connection to its database, and writes a line when an established one ends.
  nc -ll -p 80 -e echo page &
  while :; do
    : >/tmp/replies
    while echo ping; do sleep .3; done | nc -w 2 db 5432 >>/tmp/replies
    [ ! -s /tmp/replies ] || echo "$(hostname)" >>$log/broken
    sleep .3
  done
  ;;
job) (echo 'done'; sleep 1) | timeout 2 nc db 5432 | grep 'done' ;;
esac
