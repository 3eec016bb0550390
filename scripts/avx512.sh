#!/usr/bin/env bash
# Runs the tests of a package on an emulated processor with AVX-512, Skylake-X, for machines that have none:
#
#   scripts/avx512.sh ./internal/compute/kernel -test.run /avx512
#   VNNI=1 scripts/avx512.sh ./internal/compute/kernel -test.run '(Int8|Quantizing)/vnni'    # on Ice Lake
#
# Bochs starts a Linux kernel whose first program runs the tests. It needs packages of Debian, and a kernel with a driver for serial ports
# in KERNEL or /boot. Without them it says so, and succeeds. Expect a hundredth of the speed of a real processor.
set -euo pipefail
cd "$(dirname "$0")/.."
package=$1
shift

skip() { echo "skipped: $*"; exit 0; }
for file in /usr/bin/{bochs,cpio,xorriso,script} /bin/busybox /usr/lib/ISOLINUX/isolinux.bin /usr/lib/syslinux/modules/bios/ldlinux.c32 \
	/usr/share/bochs/{BIOS-bochs-latest,VGABIOS-lgpl-latest}; do
	[ -e "$file" ] || skip "there is no $file (apt install bochs bochs-term bochsbios vgabios busybox-static cpio isolinux syslinux-common xorriso)"
done
kernel=${KERNEL:-$(find /boot -name 'vmlinuz-*-amd64' 2>/dev/null | sort -V | tail -n 1)}
[ -r "$kernel" ] || skip "there is no kernel in /boot: KERNEL=FILE names another one, such as that of the package linux-image-cloud-amd64"

work=$(mktemp -d)
trap 'rm -rf "$work"' EXIT
mkdir -p "$work"/{disk,root/{bin,dev,proc,tests}}

CGO_ENABLED=0 GOARCH=amd64 go test -c -vet=off -o "$work/root/tests/run" "$package"
[ ! -d "$package/testdata" ] || cp -r "$package/testdata" "$work/root/tests/"
cp /bin/busybox "$work/root/bin/"
printf '%s\n' "$@" >"$work/root/tests/arguments"
cat >"$work/root/init" <<'INIT'
#!/bin/busybox sh
/bin/busybox mount -t proc proc /proc
/bin/busybox mount -t devtmpfs dev /dev
cd /tests
set --
while read -r argument; do set -- "$@" "$argument"; done <arguments
/bin/busybox grep -q avx512bw /proc/cpuinfo || echo "the emulated processor has no AVX-512"
./run "$@"
echo "exit status $?"
/bin/busybox stty -F /dev/ttyS0 -echo # waits until all has been sent
/bin/busybox poweroff -f
INIT
chmod +x "$work/root/init"

# Bochs gives a wrong size for what the instructions 321 and 323, xsavec and xsaves, store. The clock goes by its instructions.
rate=20000000 model=corei7_skylake_x options=clearcpuid=321,323
# Its Ice Lake boots without the features 515 and 580, pku and fsrm. The AVX-512 code of Go's garbage collector frees live objects there.
[ -z "${VNNI:-}" ] || model=corei7_icelake_u options+=",515,580 GOGC=off"
(cd "$work/root" && find . | cpio --quiet -o -H newc) >"$work/disk/files"
cp "$kernel" "$work/disk/linux"
cp /usr/lib/ISOLINUX/isolinux.bin /usr/lib/syslinux/modules/bios/ldlinux.c32 "$work/disk/"
cat >"$work/disk/isolinux.cfg" <<CONFIG
default linux
label linux
kernel linux
append initrd=files console=ttyS0 loglevel=3 mitigations=off $options tsc=reliable tsc_early_khz=$((rate / 1000)) lpj=$((rate / 250))
CONFIG
xorriso -report_about SORRY -as mkisofs -quiet -o "$work/disk.iso" -b isolinux.bin -c boot.cat -no-emul-boot -boot-load-size 4 \
	-boot-info-table "$work/disk" 2>"$work/log" || { cat "$work/log"; exit 1; }

cat >"$work/bochsrc" <<CONFIG
cpu: model=$model, ips=$rate, reset_on_triple_fault=0
clock: sync=none
megs: 1024
romimage: file=/usr/share/bochs/BIOS-bochs-latest
vgaromimage: file=/usr/share/bochs/VGABIOS-lgpl-latest
ata0-master: type=cdrom, path=$work/disk.iso, status=inserted
boot: cdrom
com1: enabled=1, mode=file, dev=$work/output
display_library: term
log: $work/log
CONFIG
echo c >"$work/commands" # continue: Debian's Bochs starts in its debugger
# Its screen wants a terminal. Switching the machine off is an error to it.
touch "$work/output"
TERM=vt100 script -qec "bochs -q -f '$work/bochsrc' -rc '$work/commands'" "$work/screen" </dev/null >/dev/null &
emulator=$!
tail -f --pid=$emulator "$work/output" | sed -u -e 's/\r$//' -e '/^exit status/d'
wait $emulator || true
status=$(tr -d '\r' <"$work/output" | sed -n 's/^exit status //p')
[ -n "$status" ] || { echo "the emulated machine stopped before the tests ended:"; tail -n 5 "$work/log"; exit 1; }
exit "$status"
