package mutualtls

import (
	"context"
	"crypto/tls"
	"errors"
	"io"
	"net"
	"strings"
	"testing"
	"time"
)

// shake connects a client and a server over TCP and returns the error of each after one byte in each direction.
func shake(t *testing.T, client, server *tls.Config) (clientErr, serverErr error) {
	t.Helper()
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	defer l.Close()
	done := make(chan error, 1)
	go func() {
		c, err := l.Accept()
		if err == nil {
			defer c.Close()
			err = exchange(tls.Server(c, server))
		}
		done <- err
	}()
	raw, err := net.Dial("tcp", l.Addr().String())
	if err != nil {
		t.Fatal(err)
	}
	defer raw.Close()
	clientErr = exchange(tls.Client(raw, client))
	return clientErr, <-done
}

func exchange(c *tls.Conn) error {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	if err := c.HandshakeContext(ctx); err != nil {
		return err
	}
	if _, err := c.Write([]byte{1}); err != nil {
		return err
	}
	_, err := io.ReadFull(c, make([]byte, 1))
	return err
}

func config(t *testing.T, secrets ...string) *tls.Config {
	t.Helper()
	var all [][]byte
	for _, s := range secrets {
		all = append(all, []byte(s))
	}
	c, err := Config(all...)
	if err != nil {
		t.Fatal(err)
	}
	return c
}

func TestOnlyProcessesWithACommonSecretConnect(t *testing.T) {
	for _, c := range []struct {
		client, server []string
		ok             bool
	}{
		{[]string{"a"}, []string{"a"}, true},
		{[]string{"a"}, []string{"b"}, false},
		// The three steps of a change from a to b, with each mixture of two neighbouring ones.
		{[]string{"a"}, []string{"a", "b"}, true},
		{[]string{"a", "b"}, []string{"a"}, true},
		{[]string{"a", "b"}, []string{"b", "a"}, true},
		{[]string{"b", "a"}, []string{"a", "b"}, true},
		{[]string{"b"}, []string{"b", "a"}, true},
		{[]string{"b", "a"}, []string{"b"}, true},
		// Steps that were left out.
		{[]string{"a", "b"}, []string{"b"}, false},
		{[]string{"b"}, []string{"a", "b"}, false},
	} {
		client, server := shake(t, config(t, c.client...), config(t, c.server...))
		if ok := client == nil && server == nil; ok != c.ok {
			t.Errorf("client with %q, server with %q: %v, %v", c.client, c.server, client, server)
		} else if !ok && !errors.Is(client, ErrOtherSecret) && !errors.Is(server, ErrOtherSecret) {
			t.Errorf("client with %q, server with %q: no end says that the secrets differ: %v, %v", c.client, c.server, client, server)
		}
	}
}

func TestAWrongClockDoesNotMatter(t *testing.T) {
	for _, now := range []time.Time{time.Unix(0, 0), time.Date(2200, 1, 1, 0, 0, 0, 0, time.UTC)} {
		late := config(t, "a")
		late.Time = func() time.Time { return now }
		if client, server := shake(t, late, config(t, "a")); client != nil || server != nil {
			t.Errorf("client in %d: %v, %v", now.Year(), client, server)
		}
		if client, server := shake(t, config(t, "a"), late); client != nil || server != nil {
			t.Errorf("server in %d: %v, %v", now.Year(), client, server)
		}
	}
}

// A caller that skips its own check must still show a certificate.
func TestACallerWithoutACertificateIsRejected(t *testing.T) {
	_, server := shake(t, &tls.Config{InsecureSkipVerify: true}, config(t, "a"))
	if server == nil || !strings.Contains(server.Error(), "certificate") {
		t.Errorf("the server says %v", server)
	}
	old := &tls.Config{InsecureSkipVerify: true, MaxVersion: tls.VersionTLS12}
	if _, server := shake(t, old, config(t, "a")); server == nil {
		t.Error("TLS 1.2 was accepted")
	}
}

func TestASecretThatIsEmptyIsAnError(t *testing.T) {
	for _, secrets := range [][][]byte{nil, {nil}, {[]byte("a"), {}}} {
		if _, err := Config(secrets...); err == nil {
			t.Errorf("%q was accepted", secrets)
		}
	}
}
