//go:build unix

package browser

import (
	"fmt"
	"path/filepath"
	"regexp"
	"strconv"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
)

const (
	headerRate = `document.querySelector('#overview').innerText.match(/samples per second\s+(\S+)/)?.[1]`

	// chartRate moves the cursor to the end of the curves, and reads the throughput there.
	chartRate = `((axis) => {
		axis?.dispatchEvent(new KeyboardEvent('keydown', { key: 'End', bubbles: true }));
		return axis?.getAttribute('aria-valuetext')?.match(/samples\/s ([\d.]+[kM]?)/)?.[1];
	})(document.querySelector('#figure .axis'))`
)

// rateOf parses a number such as 43.1k.
func rateOf(t *testing.T, text string) float64 {
	t.Helper()
	rate, err := strconv.ParseFloat(strings.NewReplacer("k", "e3", "M", "e6").Replace(text), 64)
	if err != nil {
		t.Fatal(err)
	}
	return rate
}

// The clicks of the README have short epochs, and stop early long after their best epoch.
func TestTheClicksOfTheREADME(t *testing.T) {
	clicks, err := filepath.Abs(root + "/examples/synthetic-clicks.csv")
	if err != nil {
		t.Fatal(err)
	}
	dir, tab := t.TempDir(), newTab(t)
	training := startIn(t, dir, "train", clicks, "--target", "clicked", "--epochs", "2000", "--dir", "run")
	tab.do(chromedp.Navigate(training.link))

	// The speed of a busy machine varies, so the figures are compared until they agree.
	const number = `(text) => parseFloat(text?.replace('k', 'e3').replace('M', 'e6'))`
	agreed := await[[]float64](tab, fmt.Sprintf(`((rates) => Math.abs(rates[0] / rates[1] - 1) < 0.15 && rates)(
		[%s, %s].map(%s))`, headerRate, chartRate, number))
	printed := training.output()
	tab.awaitState("Finished")
	tab.afterFrame(chartRate) // the cursor is drawn in the next frame
	lines := regexp.MustCompile(`(\S+) samples/s`).FindAllStringSubmatch(printed, -1)
	terminal, chart := rateOf(t, lines[len(lines)-1][1]), rateOf(t, tab.afterFrame(chartRate))
	t.Logf("header and chart: %v; at the end, terminal: %v, chart: %v", agreed, terminal, chart)
	if max(terminal/chart, chart/terminal) > 1.5 {
		t.Errorf("the last line has %v samples/s, and the chart ends with %v", terminal, chart)
	}

	best := regexp.MustCompile(`best epoch +(\d+) of \d+ .*val_accuracy ([\d.]+)`).FindStringSubmatch(printed)
	caption := "validation samples, epoch " + best[1] + " (saved model)"
	correct := fmt.Sprintf("%.1f %% of 240 samples correct", 100*rateOf(t, best[2]))
	for _, p := range []page{tab, open(t, startIn(t, dir, "view", "run").link)} {
		for _, id := range []string{"confusion", "predictions"} {
			await[bool](p, fmt.Sprintf(`document.getElementById(%q).innerText.includes(%q)`, id, caption))
		}
		p.wantText(correct)
		rows := p.afterFrame(`document.querySelector('#predictions').innerText`)
		if n := len(regexp.MustCompile(`user_id: u\d+, ad_id: a\d+,`).FindAllString(rows, -1)); n != 16 {
			t.Errorf("%d of 16 rows have their IDs:\n%s", n, rows)
		}
		p.complaints()
	}
}
