package agent

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/dlnode/dlnode/internal/sys/socket"
)

func TestAFailedCallbackNamesTheCauseAndTheRemedy(t *testing.T) {
	for _, c := range []struct{ seen, system, want string }{
		{"192.0.2.3", "linux", "sudo ufw allow 7000 && sudo ufw allow 7001/tcp"},
		{"192.0.2.3", "darwin", "System Settings > Network > Firewall"},
		{"192.0.2.3", "windows", "netsh advfirewall"},
		{"192.0.2.3", "freebsd", "Allow the ports 7000 (TCP and UDP) and 7001 (TCP)"},
		{"198.51.100.9", "linux", "behind NAT: its calls arrive from 198.51.100.9"},
		{"127.0.0.1", "linux", "another network: add --advertise 127.0.0.1"},
	} {
		failed := callback{Seen: netip.MustParseAddr(c.seen), Failed: "192.0.2.3:7001"}
		if got := likelyCause(failed, "192.0.2.3:7001", "192.0.2.3:7000", socket.System(c.system)); !strings.Contains(got, c.want) {
			t.Errorf("seen at %s on %s: %q, want %q", c.seen, c.system, got, c.want)
		}
	}
}

func TestAMacThatCannotCallBackIsNotBlamedOnThisFirewall(t *testing.T) {
	for caller, want := range map[socket.System]string{"darwin": "Local Network", "linux": "sudo ufw", "": "sudo ufw"} {
		failed := callback{Failed: "192.0.2.3:7001", Reason: "no route to host", System: caller}
		if got := likelyCause(failed, "192.0.2.3:7001", "192.0.2.3:7000", "linux"); !strings.Contains(got, want) {
			t.Errorf("called by %q: %q, want %q", caller, got, want)
		}
	}
}
