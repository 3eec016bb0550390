#!/usr/bin/env bash
# make guest: tries bin/dlnode on a real systemd with cgroup v2, in a Debian that QEMU emulates. It needs no KVM.
#
#   scripts/guest.sh [image] [limits] [service] [logout] [power]
#
# Without arguments, it runs all four scenarios. The argument "image" builds the image again, and "power" must be last.
#
# It needs amd64, ssh, python3, and the packages mmdebstrap, e2fsprogs, qemu-system-x86 and qemu-utils. Building the
# image needs root, and happens once. The guest reaches no network, and its sshd is at 127.0.0.1 only.
set -euo pipefail
cd "$(dirname "${BASH_SOURCE[0]}")/.."

image=${GUEST_IMAGE:-${XDG_CACHE_HOME:-$HOME/.cache}/dlnode/guest}
program=$(realpath "${PROGRAM:-bin/dlnode}")
kills=${KILLS:-10}
seed=${SEED:-$RANDOM}
source=$PWD
work=$(mktemp -d)
emulator=
client=
console=
boots=0

fail() {
	echo "scripts/guest.sh: $1 (the logs are in $work)" >&2
	exit 1
}

finish() {
	local status=$?
	[ -z "$client" ] || kill "$client" 2>/dev/null || true
	cut_power
	[ "$status" != 0 ] || rm -rf "$work"
}
trap finish EXIT

await() { # WHAT COMMAND...: repeats the command until it succeeds
	local end=$((SECONDS + 900))
	until "${@:2}"; do
		[ "$SECONDS" -lt "$end" ] || fail "timed out waiting for $1"
		sleep 1
	done
}

build_image() {
	local root=$work/root
	mkdir -p "$image"
	mmdebstrap --variant=essential --dpkgopt='path-exclude=/usr/share/[dlm][oa][cn]*/*' \
		--include=systemd-sysv,udev,dbus,dbus-user-session,libpam-systemd,openssh-server,passwd \
		--include=tiny-initramfs,linux-image-cloud-amd64 \
		bookworm "$root" http://deb.debian.org/debian
	rm -f "$image"/key*
	ssh-keygen -q -t ed25519 -N '' -f "$image/key"
	cp "$image/key.pub" "$root/etc/ssh/authorized_keys"
	chroot "$root" sh -e <<-'END'
		useradd --create-home --password '*' ada
		echo guest >/etc/hostname
		echo 'AuthorizedKeysFile /etc/ssh/authorized_keys' >/etc/ssh/sshd_config.d/keys.conf
		echo KillUserProcesses=yes >>/etc/systemd/logind.conf
		printf '[Match]\nName=e*\n[Network]\nAddress=10.0.2.15/24\nLinkLocalAddressing=no\n' >/etc/systemd/network/e.network
		systemctl enable systemd-networkd
		mktirfs -o /boot/initrd -m no -M no --include-modules=virtio_pci,virtio_blk "$(ls /lib/modules)"
	END
	cp "$root"/boot/vmlinuz-* "$image/kernel"
	cp "$root/boot/initrd" "$image/initrd"
	echo "guest $(cat "$root/etc/ssh/ssh_host_ed25519_key.pub")" >"$image/known_hosts"
	/sbin/mkfs.ext4 -q -F -E lazy_itable_init=0 -d "$root" "$image/disk.new" 2G
	mv "$image/disk.new" "$image/disk"
}

# power_on CPUS [KERNEL-ARGUMENT] starts the guest on a new overlay of its disk. QEMU keeps the index of an overlay in
# memory until the guest flushes the disk. So cut_power also loses the disk's cache, and not only that of the kernel.
power_on() {
	local below=(-F qcow2 -b "$work/disk$boots") port
	[ "$boots" != 0 ] || below=(-F raw -b "$image/disk")
	boots=$((boots + 1))
	qemu-img create -q -f qcow2 -o cluster_size=4k "${below[@]}" "$work/disk$boots"
	port=$(python3 -c 'import socket; print(socket.create_server(("127.0.0.1", 0)).getsockname()[1])')
	cat >"$work/ssh_config" <<-END
		Host guest
		HostName 127.0.0.1
		Port $port
		IdentityFile "$image/key"
		IdentitiesOnly yes
		HostKeyAlias guest
		UserKnownHostsFile "$image/known_hosts"
		KexAlgorithms curve25519-sha256
		BatchMode yes
		ServerAliveInterval 60
		# Each login starts a service manager, which is slow in the emulator.
		Match user root
		ControlMaster auto
		ControlPath "$work/control$boots"
		ControlPersist 120
	END
	console=$work/console$boots.log
	touch "$console"
	qemu-system-x86_64 -nodefaults -display none -serial "file:$console" -accel tcg,thread=single -smp "$1" -m 1024 \
		-kernel "$image/kernel" -initrd "$image/initrd" \
		-append "root=/dev/vda rw console=ttyS0 quiet mitigations=off cryptomgr.notests ${2:-}" \
		-drive "file=$work/disk$boots,if=virtio,cache=writeback,l2-cache-size=8M" \
		-drive "file=$work/files.tar,if=virtio,format=raw,readonly=on" \
		-nic "user,model=virtio-net-pci,restrict=on,hostfwd=tcp:127.0.0.1:$port-:22" &
	emulator=$!
}

# boot_into NAME cuts the power, and boots the guest again. To save time, systemd then starts only the script NAME.sh,
# whose output is in $console.
boot_into() {
	cut_power
	power_on 1 "systemd.unit=only@$1.service"
}

is_up() {
	kill -0 "$emulator" || fail "the emulator has ended"
	ssh -n -o ConnectTimeout=20 root@guest 'systemctl is-system-running --wait >/dev/null; true' 2>/dev/null
}

cut_power() {
	[ -z "$emulator" ] || { kill -9 "$emulator" && wait "$emulator"; } 2>/dev/null || true
	emulator=
}

root() { ssh -n root@guest "$@"; }

write_job() { # NAME EPOCHS STEPS-BETWEEN-CHECKPOINTS: an epoch has 10 steps
	cat >"$work/files/$1.yaml" <<-END
		name: $1
		data: {synthetic: {samples: 960, features: 16, classes: 4}}
		model: [{dense: {units: 32, activation: relu}}, {dense: {units: 4, activation: softmax}}]
		loss: sparse_categorical_crossentropy
		optimizer: {adam: {learning_rate: 0.001}}
		batch: {global: 96, microbatch: 48}
		epochs: $2
		checkpoint: {every_steps: $3}
	END
}

# install_guest boots a new guest, and installs dlnode as docs/guides/systemd.md does without apt.
install_guest() {
	mkdir "$work/files" "$work/bin"
	printf '#!/bin/sh\nexec "%s" -F "%s/ssh_config" "$@"\n' "$(command -v ssh)" "$work" >"$work/bin/ssh"
	chmod +x "$work/bin/ssh"
	PATH=$work/bin:$PATH
	cd "$work/files"
	cp -r "$program" "$source/deploy/systemd" .
	write_job service 60 100
	write_job logout 60 100
	write_job power 100 1
	cat >wide.yaml <<-END
		name: wide
		data: {synthetic: {samples: 128, features: 2, classes: 2}}
		# It needs much memory and little arithmetic, which is slow in the emulator.
		model: [{dense: 64}, {repeat_vector: 4096}, global_max_pooling1d, {dense: {units: 2, activation: softmax}}]
		loss: sparse_categorical_crossentropy
		batch: {global: 128, microbatch: 32}
		validation: 0
		epochs: 1
	END
	tar -cf ../files.tar .
	power_on "$1" 'systemd.mask=ldconfig.service systemd.mask=systemd-journal-catalog-update.service'
	await "the guest to boot" is_up
	root 'set -e; tar -xf /dev/vdb --no-same-owner; mv dlnode /usr/bin/
		install -m 644 -D systemd/dlnode@.service -t /etc/systemd/system/
		install -m 644 -D systemd/dlnode.sysusers /etc/sysusers.d/dlnode.conf
		systemd-sysusers; systemctl daemon-reload; sync
		echo "Linux $(uname -r), $(systemctl --version | head -n 1), $(stat -f -c %T /sys/fs/cgroup)"'
}

sha_in() { sed -n 's/^model SHA-256 *//p' "$1"; }

expect_local_model() { # JOB LOG: the log has the SHA-256 of a run on this machine
	local here=$work/$1.local.log
	[ -e "$here" ] || "$program" train "$1.yaml" --threads 1 --dir "$work/$1.local" >"$here" 2>&1
	[ -n "$(sha_in "$here")" ] && grep -q "$(sha_in "$here")" "$2" || fail "$2 lacks the model of a local run"
}

try_service() {
	local saved='ls /var/lib/dlnode/service/checkpoints/*/*/manifest.json >/dev/null 2>&1' first_boot
	root 'dlnode service --listen service.yaml --threads 1 --log-level debug' >"$work/service.log"
	await "a checkpoint of the service" root "$saved"
	first_boot=$(root cat /proc/sys/kernel/random/boot_id)
	root 'systemctl is-active --quiet dlnode@service' || fail "the service has ended before the reboot"
	root 'systemctl reboot' 2>/dev/null || true # the connection may end first
	await "the reboot" ssh -n -o ConnectTimeout=20 -o LogLevel=QUIET root@guest \
		"! grep -q $first_boot /proc/sys/kernel/random/boot_id && systemctl is-system-running --wait >/dev/null"
	await "the end of the service" root '! systemctl is-active --quiet dlnode@service'
	root 'journalctl -b -o cat -u dlnode@service; systemctl show -p Result dlnode@service
		dlnode checkpoint list /var/lib/dlnode/service; systemctl disable --quiet dlnode@service' >>"$work/service.log"
	grep -q '^Result=success' "$work/service.log" || fail "the service has failed"
	expect_local_model service "$work/service.log"
	echo "service: after a reboot, it $(grep -o 'resumes from the checkpoint of step [0-9]*' "$work/service.log" ||
		echo 'did not resume')"
	grep -q 'resumes from the checkpoint' "$work/service.log" || fail "the service has started from scratch"
}

# trains_on_host LOG starts the client if it does not run. A busy emulator may miss the client's time limit for a login.
trains_on_host() {
	if [ -z "$client" ] || ! kill -0 "$client" 2>/dev/null; then
		"$program" train logout.yaml --threads 1 --hosts ada@guest </dev/null >"$1" 2>&1 &
		client=$!
	fi
	grep -qs '^generation ' "$1" # unlike epochs, this is not repeated from an earlier start
}

train_and_log_out() { # LOG
	await "the node on the host" trains_on_host "$1"
	kill -HUP "$client"
	wait "$client" || true # a detached command has no result
	client=
	await "the logout" root '! systemctl list-units --no-legend "session-*.scope" | grep -q "User ada"'
}

node_runs() { root 'grep -qsa "host.kee[p]" /proc/[0-9]*/cmdline'; }

try_logout() {
	train_and_log_out "$work/mortal.log"
	grep -q 'loginctl enable-linger' "$work/mortal.log" || fail "there was no warning without lingering"
	! node_runs || fail "the logout has not ended the node, so this guest proves nothing"
	root 'loginctl enable-linger ada'
	train_and_log_out "$work/lingering.log"
	! grep -q 'loginctl enable-linger' "$work/lingering.log" || fail "there was a warning despite lingering"
	node_runs || fail "the node has not survived the logout"
	await "the end of the run" root '! grep -qsa "host.kee[p]" /proc/[0-9]*/cmdline'
	await "the result" "$program" train logout.yaml --threads 1 --hosts ada@guest </dev/null >"$work/fetched.log" 2>&1
	expect_local_model logout "$work/fetched.log"
	root 'loginctl disable-linger ada'
	echo "logout: without lingering, a warning and a killed node; with it, the run finished after the logout"
}

# train_within NAME OUTER-LIMIT NEIGHBOR [FLAG...] trains in a scope below a slice that has the limit. NEIGHBOR is a
# command that runs in the slice first.
train_within() {
	local log=$work/$1.log scope="systemd-run --quiet --scope --slice=$1-inner.slice"
	root "systemctl set-property --runtime $1.slice $2 && $scope sh -c '$3' &&
		{ $scope dlnode train wide.yaml --dir $1 --http off ${*:4} 2>&1; echo exit \$?; }
		echo peak \$((\$(cat /sys/fs/cgroup/$1.slice/memory.peak) / 1000000)) MB
		grep -E '^(high|oom_kill) ' /sys/fs/cgroup/$1.slice/memory.events; rm -f /dev/shm/held cached" >"$log"
	echo "limits: $1, $2: $(grep -Eo 'estimated memory.*|computing .*|not enough memory.*\)|^(exit|peak|high) .*' "$log" |
		paste -s -d ';')"
	grep -q '^oom_kill 0' "$log" || fail "the kernel has killed a process in $1.slice"
}

expect() { grep -Eq "$2" "$work/$1.log" || fail "$1.log does not match $2"; }

try_limits() {
	local name
	train_within max MemoryMax=220M true --threads 4
	train_within high MemoryHigh=220M true --threads 4
	train_within neighbor MemoryMax=600M 'head -c 380M /dev/zero >/dev/shm/held' --threads 4
	train_within cache MemoryMax=600M 'head -c 500M /dev/zero >cached; sync' --threads 4
	train_within full MemoryMax=460M 'head -c 380M /dev/zero >/dev/shm/held' --threads 4
	train_within quota CPUQuota=100% true
	for name in max high neighbor; do
		expect "$name" 'up to 0\.2 GB'
		expect "$name" 'at a time'
	done
	expect high '^high 0'
	! grep -q 'at a time' "$work/cache.log" || fail "the file cache has restricted the run"
	expect full 'not enough memory.*other programs use'
	expect quota 'with 1 thread'
	for name in max high neighbor cache quota; do
		expect_local_model wide "$work/$name.log"
	done
}

last_saved() { # LOG; the last line may be incomplete
	sed -nE 's/.* event=checkpoint .*step=([0-9]+)[^0-9].*/\1/p' "$1" | tail -n 1
}

has_saved() { [ -n "$(last_saved "$console")" ]; }

install_power_scripts() {
	ssh root@guest sh -e <<-'END'
		cat >/etc/systemd/system/only@.service <<'UNIT'
		[Unit]
		DefaultDependencies=no
		[Service]
		User=root
		WorkingDirectory=/root
		ExecStart=sh -c 'sh %i.sh; echo "script ended with $$?"'
		StandardOutput=file:/dev/ttyS0
		UNIT
		echo 'sync; yes | dd of=in-disk bs=4096 count=1 iflag=fullblock oflag=direct conv=notrunc && echo y >in-kernel' >write.sh
		echo '[ ! -s in-kernel ] && ! grep -q y in-disk' >lost.sh
		echo 'dlnode run power.yaml --threads 1 --dir power --log-format text --log-level debug' >train.sh
		head -c 4096 /dev/zero >in-disk
		sync
	END
}

run_to_end() { # NAME FAILURE
	boot_into "$1"
	await "the end of $1.sh" grep -q 'script ended with [0-9]' "$console"
	grep -q 'script ended with 0' "$console" || fail "$2"
}

try_power() {
	local saved=0 resumed round
	install_power_scripts
	run_to_end write "cannot write to the disk"
	run_to_end lost "unflushed writes survive, so this guest proves nothing"
	echo "power: unflushed writes are lost, in the kernel and in the disk; SEED=$seed"
	RANDOM=$seed
	for ((round = 0; round <= kills; round++)); do
		boot_into train
		await "a checkpoint" has_saved
		resumed=$(sed -nE 's/.*resumes from the checkpoint of step ([0-9]+).*/\1/p' "$console")
		[ "${resumed:-0}" -ge "$saved" ] || fail "step $saved was called saved, but the run resumed at ${resumed:-0}"
		[ "$round" = 0 ] || echo "power: kill $round: step $saved was called saved; resumed at step $resumed"
		[ "$round" != "$kills" ] || break
		sleep "$((RANDOM % 2)).$((RANDOM % 1000))"
		cut_power
		! grep -q 'script ended' "$console" || fail "the run has ended before kill $((round + 1))"
		saved=$(last_saved "$console")
	done
	await "the end of the run" grep -q 'script ended' "$console"
	expect_local_model power "$console"
	cut_power
}

[ $# != 0 ] || set -- limits service logout power
if [ "$1" = image ] || [ ! -e "$image/disk" ]; then
	build_image
fi
[ "$*" != image ] || exit 0
cpus=1
[[ $* != *limits* ]] || cpus=2 # a quota must be lower than that
install_guest "$cpus"
for scenario; do
	[ "$scenario" = image ] || "try_$scenario"
done
echo "all runs have the SHA-256 of a local run"
