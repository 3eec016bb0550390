package socket

import (
	"strings"
	"testing"
)

func TestAdviceFitsTheErrorAndTheSystem(t *testing.T) {
	t.Parallel()
	for _, c := range []struct {
		system       System
		reason, want string
		outgoing     bool
	}{
		{"darwin", "connect: " + hostUnreachable.Error(), "Local Network", true},
		{"darwin", "ssh: connect to host a port 22: No route to host", "Local Network", true},
		{"linux", "connect: " + hostUnreachable.Error(), "is off", false},
		{"windows", netUnreachable.Error(), "same network or VPN", true},
		{"linux", AddrReserved.Error(), "blocks outgoing", true},
		{"darwin", timedOut.Error(), "drops the connection", false},
		{"linux", "no answer in time", "drops the connection", false},
		{"linux", "lookup b.lan: no such host", "host name", false},
		{"darwin", ConnRefused.Error(), "", false},
		{"linux", "ada@a: Permission denied (publickey).", "", false},
	} {
		got := c.system.ConnectAdvice(c.reason)
		if !strings.Contains(got, c.want) || (got == "") != (c.want == "") {
			t.Errorf("%q on %s: got %q, want %q", c.reason, c.system, got, c.want)
		}
		if outgoing := c.system.OutgoingAdvice(c.reason) != ""; outgoing != c.outgoing {
			t.Errorf("%q on %s: the connecting machine is blamed: %v", c.reason, c.system, outgoing)
		}
	}
}
