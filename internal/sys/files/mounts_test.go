package files

import "testing"

func TestOnlyAReadOnlyMountOfTheFileItselfCounts(t *testing.T) {
	const mounts = `21 1 8:1 / / ro,relatime - ext4 /dev/sda1 ro
22 21 0:40 /secret /etc/dlnode/secret ro,relatime - tmpfs tmpfs rw
23 21 8:1 /home/key /etc/dlnode/key rw,relatime - ext4 /dev/sda1 rw
`
	for file, want := range map[string]bool{"/etc/dlnode/secret": true, "/etc/dlnode/key": false, "/secret": false} {
		if got := isMountedAlone(mounts, file); got != want {
			t.Errorf("%s: got %v, want %v", file, got, want)
		}
	}
}
