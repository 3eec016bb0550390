package contract

import (
	"fmt"
	"math"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"

	"github.com/dlnode/dlnode/dataset"
	"github.com/dlnode/dlnode/internal/sys/cores"
	"github.com/dlnode/dlnode/internal/testutil/longtest"
)

// The tests in this file measure the CPU time of the process, so they are not parallel.

// checkLinear fails if eight times the size takes more than 20 times as long. Quadratic time would be 64 times. write
// returns a directory with data of a size. The data is detected, decoded, and read again for an evaluation.
func (c *contract) checkLinear(size int, write func(size int) string) {
	const factor, limit, attempts = 8, 20, 3
	dirs := [2]string{write(size), write(factor * size)}
	fastest := [2]time.Duration{math.MaxInt64, math.MaxInt64}
	for range attempts { // noise only adds time
		for k, dir := range dirs {
			c.env = dataset.Env{CacheDir: c.TempDir(), Offline: true}
			runtime.GC()
			before := cores.CPUTime()
			_, t := c.prepare(c.request(), dir, c.get("path"))
			c.evaluate(&opened{dir: dir, job: t.Job, spec: t.Job.Data.(dataset.Spec), train: t.AllData})
			const tick = 16 * time.Millisecond // of the coarsest clock
			fastest[k] = min(fastest[k], max(tick, cores.CPUTime()-before))
		}
		if fastest[1] <= limit*fastest[0] {
			return
		}
	}
	c.Errorf("size %d takes %v, but size %d takes %v", size, fastest[0], factor*size, fastest[1])
}

func TestTimeIsLinearInTheRecords(t *testing.T) {
	longtest.Only(t)
	for _, f := range allFixtures(t) {
		t.Run(f.kind+"/"+f.name, func(t *testing.T) {
			c := &contract{T: t, fixture: f}
			c.checkLinear(400, func(size int) string { return f.write(t, variant{added: size - inputs}) })
		})
	}
}

// cells has the values of a column of each type that needs its own statistics. "" is a gap.
var cells = map[string][]string{
	"numbers":                 {"1.25", "2.5", "7.75", "-3.5"},
	"numbers with gaps":       {"1.25", "", "7.75", "-3.5"},
	"booleans":                {"yes", "no", "no", "yes", "no"},
	"categories with numbers": {"red", "blue", "green", "black", "5"},
}

func TestTimeIsLinearInTheColumns(t *testing.T) {
	longtest.Only(t)
	const rows = 60
	f := fixture{kind: "csv", lines: []fixtureLine{{"path", "wide.csv"}, {"target", "label"}}}
	for name, values := range cells {
		t.Run(name, func(t *testing.T) {
			c := &contract{T: t, fixture: f}
			c.checkLinear(400, func(columns int) string {
				var text strings.Builder
				for i := range columns {
					fmt.Fprintf(&text, "Gene %d,", i)
				}
				text.WriteString("label\n")
				for row := range rows {
					for i := range columns {
						text.WriteString(values[(row+i*(row/7))%len(values)] + ",")
					}
					fmt.Fprintf(&text, "c%d\n", row%3)
				}
				dir := t.TempDir()
				check(t, os.WriteFile(filepath.Join(dir, "wide.csv"), []byte(text.String()), 0o666))
				return dir
			})
		})
	}
}
