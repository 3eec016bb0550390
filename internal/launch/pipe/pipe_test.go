package pipe

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"io"
	"io/fs"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"
)

// pair returns two ends of a connection.
func pair(t *testing.T, a, b Handler) (*Conn, *Conn) {
	left, right := net.Pipe()
	t.Cleanup(func() { left.Close() })
	return Open(t.Context(), left, left, time.Second, a), Open(t.Context(), right, right, time.Second, b)
}

func TestAHandlerCallsBackWhileTheConnectionIsOtherwiseIdle(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var server *Conn
		opened := make(chan struct{})
		client, server := pair(t,
			func(_ context.Context, r Request) ([]byte, error) { return bytes.Repeat([]byte(r.Name), r.Length), nil },
			func(ctx context.Context, r Request) ([]byte, error) {
				<-opened
				time.Sleep(time.Minute)
				return server.Call(ctx, r)
			})
		close(opened)
		var calls sync.WaitGroup
		for _, name := range []string{"a", "b", "c"} {
			calls.Go(func() {
				if got, err := client.Call(t.Context(), Request{Name: name, Length: 1 << 20}); err != nil || string(got) != strings.Repeat(name, 1<<20) {
					t.Errorf("%s: got %.10q and the error %v", name, got, err)
				}
			})
		}
		calls.Wait()
	})
}

func TestErrors(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		client, _ := pair(t, nil, func(ctx context.Context, r Request) ([]byte, error) {
			if r.Name == "hangs" {
				<-ctx.Done()
			}
			return nil, map[string]error{"missing": fmt.Errorf("x: %w", fs.ErrNotExist), "fails": errors.New("full")}[r.Name]
		})
		for name, want := range map[string]string{"missing": "x: file does not exist", "fails": "full", "hangs": "no answer within 3m0s; a disk may hang"} {
			_, err := client.Call(t.Context(), Request{Name: name})
			if err == nil || err.Error() != want || errors.Is(err, fs.ErrNotExist) != (name == "missing") || errors.Is(err, ErrLost) {
				t.Errorf("%s: got the error %v, want %s", name, err, want)
			}
		}
	})
}

func TestALostConnectionIsNoticed(t *testing.T) {
	for want, other := range map[string]func(net.Conn){
		"no answer for 1s": func(net.Conn) {},
		"another program":  func(c net.Conn) { io.WriteString(c, "Last login: today\n") },
		"EOF":              func(c net.Conn) { c.Close() },
	} {
		synctest.Test(t, func(t *testing.T) {
			left, right := net.Pipe()
			defer left.Close()
			c := Open(t.Context(), left, io.Discard, time.Second, nil)
			go other(right)
			if _, err := c.Call(t.Context(), Request{}); !errors.Is(err, ErrLost) || !strings.Contains(err.Error(), want) {
				t.Errorf("got the error %v, want %s", err, want)
			}
		})
	}
}
