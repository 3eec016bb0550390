package repeat

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"
	"testing/synctest"
	"time"
)

func TestRepeatedWarningsAreLoggedOnceAndThenCounted(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		var out strings.Builder
		withoutTime := func(_ []string, a slog.Attr) slog.Attr {
			if a.Key == slog.TimeKey || a.Key == slog.LevelKey {
				return slog.Attr{}
			}
			return a
		}
		log, flush := Logger(slog.New(slog.NewTextHandler(&out, &slog.HandlerOptions{ReplaceAttr: withoutTime})))
		for i := range 200 {
			log.Warn("full", "error", fmt.Errorf("block %d: no space", i))
			time.Sleep(time.Second)
		}
		log.Warn("full", "error", "read-only")
		for range 2 {
			log.Info("progress")
			log.Warn("node-1 is not admitted", "event", "unreachable")
		}
		log.Warn("node-2 is not admitted", "event", "unreachable")
		log.Warn("column 1 is constant")
		log.Warn("column 2 is constant")
		flush()
		want := `msg=full error="block 0: no space"
msg=full error="block 60: no space" more_like_this=59
msg=full error="block 180: no space" more_like_this=119
msg=full error=read-only
msg=progress
msg="node-1 is not admitted" event=unreachable
msg=progress
msg="node-2 is not admitted" event=unreachable
msg="column 1 is constant"
msg="column 2 is constant"
msg=full error="block 199: no space" more_like_this=18
msg="node-1 is not admitted" event=unreachable
`
		if out.String() != want {
			t.Errorf("the log is\n%swant\n%s", &out, want)
		}
	})
}
