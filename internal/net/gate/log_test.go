package gate

import (
	"bytes"
	"errors"
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/dlnode/dlnode/internal/sys/repeat"
)

func TestManyRejectionsMakeFewLines(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out bytes.Buffer
		l := NewLog(slog.New(slog.NewTextHandler(&out, nil)))
		for i := range 10_000 {
			l.Add("rejected", fmt.Sprintf("10.0.%d.%d:%d", i/250%40, i%250, i), errors.New("garbage"))
		}
		if n := strings.Count(out.String(), "\n"); n != maxLines {
			t.Errorf("%d lines in a minute, want %d", n, maxLines)
		}
		out.Reset()
		time.Sleep(repeat.FirstInterval)
		l.Add("rejected", "10.0.0.1:1", errors.New("garbage"))
		if want := fmt.Sprintf("more_like_this=%d", 10_000-maxLines); !strings.Contains(out.String(), want) {
			t.Errorf("the next line is %q, want %s", &out, want)
		}
		out.Reset()
		l.Add("rejected", "10.0.0.1:2", errors.New("garbage"))
		l.Add("rejected", "10.0.0.1:3", errors.New("another secret"))
		if s := out.String(); strings.Count(s, "\n") != 1 || !strings.Contains(s, "another secret") {
			t.Errorf("after a line about a host, and another reason: %q", s)
		}
	})
}

func TestWarningsThatDifferInNumbersMakeOneLine(t *testing.T) {
	var out bytes.Buffer
	l := NewLog(slog.New(slog.NewTextHandler(&out, nil)))
	for i := range 100 {
		l.Warn(fmt.Sprintf("the state has %d bytes", i))
		l.Add("rejected", "10.0.0.1:1", fmt.Errorf("read 10.0.0.1:%d: reset", i))
	}
	if n := strings.Count(out.String(), "\n"); n != 2 {
		t.Errorf("%d lines, want 2:\n%s", n, &out)
	}
}
