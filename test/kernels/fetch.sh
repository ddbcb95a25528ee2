#!/bin/bash
# fetch.sh SUITE FLAVOR DIR unpacks the current kernel of a Debian suite into DIR, without installing it. FLAVOR is
# Debian's name for the kernel, such as amd64 or arm64-16k. For arm64, DIR/usr also gets the programs that a guest needs.
# It uses the Debian mirror that apt is configured with, or DEBIAN_MIRROR.
set -euo pipefail
suite=$1 flavor=$2 dir=$3
arch=${flavor%%-*}
[ ! -d "$dir" ] || exit 0
mirror=${DEBIAN_MIRROR:-$(apt-get indextargets --no-release-info --format '$(REPO_URI)' | awk '/\/debian\/$/ && !found++')}
if [ -z "$mirror" ]; then
  echo "apt has no Debian mirror; set DEBIAN_MIRROR to the URL of one" >&2
  exit 1
fi
mkdir -p "$(dirname "$dir")"
work=$(mktemp -d "$dir.XXXXXX")
trap 'rm -rf "$work"' EXIT
cd "$work"

# Private package lists leave this machine's own untouched.
mkdir -p lists/partial root/usr/lib
ln -s usr/lib root/lib
echo "deb [signed-by=/usr/share/keyrings/debian-archive-keyring.gpg] $mirror $suite main" >sources.list
cat >apt.conf <<END
#clear APT::Update;
APT::Sandbox::User "root";
APT::Architecture "$arch";
#clear APT::Architectures;
APT::Architectures { "$arch"; };
Acquire::Languages "none";
Dir::Cache "$work";
Dir::State "$work";
Dir::State::status "/dev/null";
Dir::Etc::SourceList "$work/sources.list";
Dir::Etc::SourceParts "-";
END
apt-get -c apt.conf -qq --error-on=any update
apt-cache -c apt.conf depends "linux-image-$flavor" | awk '$1 == "Depends:" && $2 ~ /^linux-image-/ && !found++ { print $2 }' >packages
if [ "$arch" != amd64 ]; then
  apt-get -c apt.conf -qq install --simulate --no-install-recommends \
    bash busybox-static coreutils dash grep iproute2 iptables kmod mount nftables procps sed util-linux | awk '$1 == "Inst" { print $2 }' >>packages
fi
xargs apt-get -c apt.conf -qq download <packages
for deb in ./*.deb; do
  dpkg-deb --fsys-tarfile "$deb" | tar -x -C root --keep-directory-symlink --exclude=sound --exclude=drivers/{gpu,media,net/wireless,net/ethernet}
done
depmod -b root "$(ls root/lib/modules)"
mv root "$dir"
