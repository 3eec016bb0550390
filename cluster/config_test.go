package cluster

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"net/netip"
	"slices"
	"strings"
	"testing"
)

func TestFormsOfSeeds(t *testing.T) {
	for text, want := range map[string]string{
		"10.0.0.5:80":          "10.0.0.5:80",
		"10.0.0.5":             "10.0.0.5:7946",
		"node-0.dlnode":        "node-0.dlnode:7946",
		"node-0.dlnode:1":      "node-0.dlnode:1",
		"fd00::5":              "[fd00::5]:7946",
		"[fd00::5]":            "[fd00::5]:7946",
		"[fd00::5]:80":         "[fd00::5]:80",
		"[::ffff:10.0.0.5]:80": "10.0.0.5:80",
		"localhost":            "localhost:7946",
		" 10.0.0.5 ":           "10.0.0.5:7946",
	} {
		seeds, err := parseSeeds([]string{text})
		if err != nil || seeds[0].text() != want {
			t.Errorf("%q: got %v, %v, want %s", text, seeds, err, want)
		}
	}
	for text, want := range map[string]string{
		"":             "the host is missing",
		":7946":        "the host is missing",
		"host:":        `the port "" is not a number`,
		"host:http":    `the port "http" is not a number`,
		"host:70000":   `the port "70000" is not a number`,
		"host:0":       "port 0 can't",
		"http://host":  "is not a number",
		"fe80::1%eth0": "zone",
		"a/b":          "expected host:port",
		"[fd00::5":     "expected host:port",
	} {
		_, err := parseSeeds([]string{text})
		if err == nil || !strings.Contains(err.Error(), want) || !strings.Contains(err.Error(), fmt.Sprintf("join address %q", text)) {
			t.Errorf("%q: got %v, want %q", text, err, want)
		}
	}
}

func TestAnIPv6AddressOfThisMachineNeedsNoBrackets(t *testing.T) {
	if !slices.Contains(localAddrs(), netip.IPv6Loopback()) {
		t.Skip("no IPv6 here")
	}
	for text, want := range map[string]string{
		"::1:7946": "[::1]:7946", "::1": "::1", "[::1]:7946": "[::1]:7946", "127.0.0.1:7946": "127.0.0.1:7946",
		"2001:db8::5:7946": "2001:db8::5:7946", ":7946": ":7946", "host:7946": "host:7946", "": "",
	} {
		if got := Bracket(text); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}

func TestAConfigurationIsCheckedBeforeAnythingIsOpened(t *testing.T) {
	for name, c := range map[string]struct {
		cfg  Config
		want string
	}{
		"no name":                  {Config{Incarnation: 1}, "no name"},
		"no incarnation":           {Config{Name: "a"}, "incarnation is 0"},
		"no secret":                {Config{Name: "a", Incarnation: 1, Bind: "0.0.0.0:7946"}, "0.0.0.0:7946 needs a secret"},
		"no secret, IPv6":          {Config{Name: "a", Incarnation: 1, Bind: "[::]"}, ":7946 needs a secret"},
		"no secret, all addresses": {Config{Name: "a", Incarnation: 1, Bind: ":7946"}, "0.0.0.0:7946 needs a secret"},
		"bad bind":                 {Config{Name: "a", Incarnation: 1, Bind: "127.0.0.1:x"}, `bind address "127.0.0.1:x"`},
		"bad advertise":            {Config{Name: "a", Incarnation: 1, Advertise: "here"}, `advertise address "here"`},
		"bad port":                 {Config{Name: "a", Incarnation: 1, Advertise: "10.0.0.1:99999"}, "number from 0 to 65535"},
		"bad seed":                 {Config{Name: "a", Incarnation: 1, Join: []string{"host:http"}}, `join address "host:http"`},
		"long label":               {Config{Name: "a", Incarnation: 1, Label: strings.Repeat("x", 250)}, "at most 248"},
		"negative":                 {Config{Name: "a", Incarnation: 1, RejoinEvery: -1}, "RejoinEvery is negative"},
	} {
		if err := c.cfg.Validate(); err == nil || !strings.Contains(err.Error(), c.want) {
			t.Errorf("%s: got %v, want %q", name, err, c.want)
		}
	}
	for name, cfg := range map[string]Config{
		"defaults": {Name: "a", Incarnation: 1},
		"secret":   {Name: "a", Incarnation: 1, Bind: "0.0.0.0:7946", Secret: []byte("a secret for this test only"), Advertise: "10.0.0.1"},
		"insecure": {Name: "a", Incarnation: 1, Bind: ":0", Insecure: true, Advertise: "[fd00::1]:7"},
		"by name":  {Name: "a", Incarnation: 1, Bind: "localhost:0"},
	} {
		if err := cfg.Validate(); err != nil {
			t.Errorf("%s: %v", name, err)
		}
	}
}

func TestTheAdvertisedAddress(t *testing.T) {
	base := Config{Name: "a", Incarnation: 1, Insecure: true}
	for _, c := range []struct{ bind, advertise, want string }{
		{"127.0.0.1:0", "", "127.0.0.1"},
		{"10.1.2.3:7946", "", "10.1.2.3"},
		{"0.0.0.0:7946", "10.9.9.9:1", "10.9.9.9"},
		{"127.0.0.1:0", "fd00::1", "fd00::1"},
	} {
		cfg := base
		cfg.Bind, cfg.Advertise = c.bind, c.advertise
		if got, err := cfg.AdvertiseIP(); err != nil || got.String() != c.want {
			t.Errorf("bind %q, advertise %q: got %v, %v, want %s", c.bind, c.advertise, got, err, c.want)
		}
	}
	base.Bind = "0.0.0.0:7946"
	networked := slices.ContainsFunc(localAddrs(), netip.Addr.IsGlobalUnicast) // or else loopback is all there is
	if got, err := base.AdvertiseIP(); err == nil && (got.IsUnspecified() || got.IsLoopback() == networked) {
		t.Errorf("an open bind is advertised as %v", got)
	}
}

func TestLinesOfMemberlistBecomeLogRecords(t *testing.T) {
	var out bytes.Buffer
	b := newLogBridge(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{
		Level: slog.LevelDebug,
		ReplaceAttr: func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey {
				return slog.Attr{}
			}
			return a
		},
	})))
	l := b.logger()
	l.Printf("[DEBUG] memberlist: one %d", 1)
	l.Printf("[INFO] memberlist: two")
	l.Printf("[WARN] memberlist: three")
	l.Printf("[ERR] memberlist: four")
	l.Printf("five")
	for range 3 { // one line for all
		l.Printf("[ERR] memberlist: failed to receive: No installed keys could decrypt the message from=10.0.0.3:33474")
	}
	b.silent.Store(true)
	l.Printf("[ERR] memberlist: six")
	want := `level=DEBUG msg="gossip: one 1"
level=INFO msg="gossip: two"
level=WARN msg="gossip: three"
level=WARN msg="gossip: four"
level=INFO msg="gossip: five"
level=WARN msg="rejected gossip" addr=10.0.0.3:33474 reason="the peer has a different secret"
`
	if out.String() != want {
		t.Errorf("got\n%swant\n%s", out.String(), want)
	}
}

func TestAJoinErrorNamesEachTry(t *testing.T) {
	at := netip.MustParseAddrPort("10.0.0.6:7946")
	failed := &JoinError{Tries: []Try{
		{Seed: "gone.example:7946", Err: errors.New("no such host")},
		{Seed: "10.0.0.6:7946", Addr: at, Err: errors.New("connection refused")},
		{Seed: "pods.example:7946", Addr: at, Err: errSelf},
		{Addr: at, Err: errors.New("no answer in time")},
	}}
	want := "cluster: no node answers at the join addresses: tried gone.example:7946 (no such host), " +
		"10.0.0.6:7946 (connection refused), pods.example:7946 at 10.0.0.6:7946 (this node's own address), 10.0.0.6:7946 (no answer in time)"
	if failed.Error() != want {
		t.Errorf("got  %s\nwant %s", failed, want)
	}
	if others := (&JoinError{Tries: failed.Tries[:2]}); !failed.FoundItself() || others.FoundItself() {
		t.Errorf("the third address is the node's own: %v, %v", failed.FoundItself(), others.FoundItself())
	}
	for text, want := range map[string]string{
		"1 error occurred:\n\t* failed to join 10.0.0.6:7946: dial tcp 10.0.0.6:7946: connect: connection refused\n\n": "connection refused",
		"1 error occurred:\n\t* failed to join [fd00::1]:7946: dial tcp [fd00::1]:7946: connect: no route to host\n\n": "no route to host",
		"1 error occurred:\n\t* failed to join 10.0.0.6:7946: dial tcp 10.0.0.6:7946: i/o timeout\n\n":                 "no answer in time",
		"1 error occurred:\n\t* failed to join 10.0.0.6:7946: no installed keys could decrypt the message\n\n":         "the secrets differ",
		"1 error occurred:\n\t* failed to join 10.0.0.6:7946: Node 'x' protocol version (9) is incompatible: [1, 5]\n": "Node 'x' protocol version (9) is incompatible: [1, 5]",
	} {
		if got := explain(errors.New(text)).Error(); got != want {
			t.Errorf("%q: got %q, want %q", text, got, want)
		}
	}
}
