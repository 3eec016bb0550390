package pipe

import (
	"bytes"
	"context"
	"io"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/testutil/fuzz"
)

// FuzzStream takes any bytes for what the other end writes. The connection ends with them, and leaves no goroutine.
func FuzzStream(f *testing.F) {
	f.Add([]byte("\x01\x00\x00\x00\x01\x00\x00\x00\x0c" + `{"Name":"a"}` + "\x05\x00\x00\x00\x00\x00\x00\x00\x00"))
	f.Add([]byte("\x02\x00\x00\x00\x01\x40\x00\x00\x00 and less than a gigabyte"))
	f.Add([]byte("Welcome to the login node\n"))
	echo := func(_ context.Context, r Request) ([]byte, error) { return r.Body, nil }
	fuzz.Run(f, func(t *testing.T, stream []byte) {
		synctest.Test(t, func(t *testing.T) {
			start := time.Now()
			<-Open(t.Context(), bytes.NewReader(stream), io.Discard, time.Minute, echo).Done()
			if waited := time.Since(start); waited > 0 {
				t.Errorf("the connection has ended %v after the stream", waited)
			}
		})
	})
}
