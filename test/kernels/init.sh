#!/bin/busybox sh
# shellcheck shell=dash
# The first process of a guest of boot.sh. It assembles the root file system and starts the command.
set -e
/bin/busybox --install -s /bin
for module in /modules/*; do
  insmod "$module" 2>/dev/null || true # some need processor features that QEMU lacks
done
mkdir -p /dev /disk
mount -t devtmpfs devtmpfs /dev
mount -t ext4 /dev/vda /disk
cd /disk

if [ ! -d etc ]; then
  cp -a /etc .
  mkdir -p dev proc root run sys var/lib/dpkg var/log
  mkdir -m 1777 tmp var/tmp
  for dir in bin lib lib64 sbin; do ln -s usr/$dir $dir; done
  ln -s /run var/run
  echo 127.0.0.1 localhost guest >etc/hosts
  touch etc/resolv.conf etc/machine-id
fi

# share TAG DIR mounts a folder of the host with a writable layer on top.
share() {
  layers=/disk/.layers/$1
  mkdir -p "$layers/host" "$layers/changes" "$layers/work" "$2"
  mount -t 9p -o ro,trans=virtio,cache=loose,msize=512000 "$1" "$layers/host"
  mount -t overlay -o "lowerdir=$layers/host,upperdir=$layers/changes,workdir=$layers/work" overlay "$2"
}
share usr usr
share modules usr/lib/modules
share repo repo
cp /command /bin/busybox .
hostname guest

# shellcheck disable=SC2154 # the kernel passes its command line in the environment
if [ "$guest_init" = systemd ]; then
  mkdir -p etc/systemd/system/multi-user.target.wants
  cat >etc/systemd/system/command.service <<END
[Unit]
After=multi-user.target
SuccessAction=reboot
FailureAction=reboot
[Service]
ExecStart=/bin/bash /command
END
  ln -sf ../command.service etc/systemd/system/multi-user.target.wants/
  # These need a complete /etc, or would take over the console.
  for unit in getty.target dbus.service dbus.socket systemd-logind.service ldconfig.service; do
    ln -sf /dev/null etc/systemd/system/$unit
  done
  exec switch_root . /lib/systemd/systemd
fi

mount -t proc proc proc
mount -t sysfs sysfs sys
mount -t tmpfs -o mode=755 tmpfs run
mount -o move /dev dev
ln -s /proc/self/fd dev/fd
ln -s fd/0 dev/stdin
ip link set lo up
# Reading from the host takes real time. Do it before any timeout runs.
# shellcheck disable=SC2154 # also from the command line
cat ".$guest_bin"/bulkhead* >dev/null
exec switch_root . /bin/sh -c '/bin/bash /command; /busybox reboot -f'
