package gate

import (
	"net"
	"testing"
)

// callers is a listener that accepts a new caller every time.
type callers struct {
	net.Listener
	all []*caller
}

func (l *callers) Close() error { return nil }

func (l *callers) Accept() (net.Conn, error) {
	l.all = append(l.all, &caller{host: "10.0.0.1"})
	return l.all[len(l.all)-1], nil
}

func TestALimitListenerClosesItsOldestConnection(t *testing.T) {
	raw := &callers{}
	l := LimitListener(raw, 2)
	for range 3 {
		if _, err := l.Accept(); err != nil {
			t.Fatal(err)
		}
	}
	if !raw.all[0].closed || raw.all[1].closed || raw.all[2].closed {
		t.Errorf("closed: %v, %v, %v; want only the first", raw.all[0].closed, raw.all[1].closed, raw.all[2].closed)
	}
	if err := l.Close(); err != nil || !raw.all[2].closed {
		t.Errorf("Close: %v, closed the last connection: %v", err, raw.all[2].closed)
	}
}
