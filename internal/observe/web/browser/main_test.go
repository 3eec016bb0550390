package browser

import (
	"bufio"
	"context"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

const root = "../../../.." // of the repository

// built is the directory of the programs that the tests start.
var built string

func TestMain(m *testing.M) {
	os.Exit(run(m))
}

func run(m *testing.M) int {
	dir, err := os.MkdirTemp("", "browser")
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		return 1
	}
	defer func() { _ = os.RemoveAll(dir) }()
	built = dir
	build := exec.Command("go", "build", "-o", dir, "./cmd/dlnode", "./internal/observe/web/page/sample/serve")
	build.Dir, build.Stderr = root, os.Stderr
	if err := build.Run(); err != nil {
		fmt.Fprintln(os.Stderr, "building dlnode:", err)
		return 1
	}
	return m.Run()
}

// program starts a program that has been built, and returns what it prints as lines. The test interrupts it at its end.
func program(t testing.TB, name string, args ...string) *bufio.Scanner {
	t.Helper()
	cmd := exec.Command(filepath.Join(built, name), args...)
	cmd.Stderr = t.Output()
	cmd.WaitDelay = 10 * time.Second
	out, err := cmd.StdoutPipe()
	if err == nil {
		err = cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := cmd.Process.Signal(os.Interrupt); err != nil {
			t.Log(err)
		}
		_ = cmd.Wait() // an interrupted program has no good exit status
	})
	return bufio.NewScanner(out)
}

var linkPattern = regexp.MustCompile(`https?://[^\s"]+`)

// address returns the first address of a page in lines, and keeps reading them.
func address(t testing.TB, lines *bufio.Scanner) string {
	t.Helper()
	for lines.Scan() {
		if link := linkPattern.FindString(lines.Text()); link != "" {
			go func() {
				for lines.Scan() {
				}
			}()
			return strings.TrimSuffix(link, "/")
		}
	}
	t.Fatal("the program has printed no address")
	return ""
}

// page is a live page in a browser.
type page struct {
	t       testing.TB
	ctx     context.Context
	console Console
}

// open opens an address as wide as a desktop screen, and waits until the page reads its stream. The test closes the browser.
func open(t testing.TB, address string) page {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 2*time.Minute)
	t.Cleanup(stop)
	ctx, end := Start(ctx)
	t.Cleanup(end)
	p := page{t, ctx, Listen(ctx)}
	p.do(Screen(1440, false), chromedp.Navigate(address), chromedp.WaitVisible(chromedp.CSS("#connection.live, #connection.over")))
	return p
}

func (p page) do(steps ...chromedp.Action[chromedp.Void]) {
	p.t.Helper()
	if err := chromedp.Do(p.ctx, steps...); err != nil {
		p.t.Fatal(err)
	}
}

// await waits until a JavaScript expression is true, and returns its value.
func await[T any](p page, expression string) T {
	p.t.Helper()
	x, err := chromedp.Run(p.ctx, chromedp.Poll[T](expression))
	if err != nil {
		p.t.Fatalf("waiting for %s: %v; the page says:\n%s", expression, err, p.said())
	}
	return x
}

// said returns the page's text, to see what went wrong.
func (p page) said() string {
	ctx, stop := context.WithTimeout(context.WithoutCancel(p.ctx), 5*time.Second)
	defer stop()
	text, err := chromedp.Run(ctx, chromedp.Evaluate[string](`document.body.innerText`))
	if err != nil {
		return err.Error()
	}
	return text
}

// findOnAxis walks along the curves by the keyboard until the page says a text. At their end it starts again, since
// the keys reach only what has been drawn, and the curves of a running job lag behind its events.
func (p page) findOnAxis(text string) {
	p.t.Helper()
	p.do(chromedp.Focus(chromedp.CSS("#figure .axis")))
	deadline := time.Now().Add(time.Minute)
	for {
		passed := ""
		for key, last := kb.Home, ""; ; key = kb.ArrowRight {
			p.do(chromedp.KeyEvent(key))
			now := p.afterFrame(`document.activeElement.getAttribute('aria-valuetext')`)
			if strings.Contains(now, text) {
				return
			}
			if now == last {
				break
			}
			last, passed = now, passed+"\n"+now
		}
		if time.Now().After(deadline) {
			p.t.Fatalf("the axis has no %q, but:%s", text, passed)
		}
	}
}

// afterFrame returns the value of an expression once the page has drawn what has changed.
func (p page) afterFrame(expression string) string {
	p.t.Helper()
	frame := `new Promise((done) => requestAnimationFrame(() => requestAnimationFrame(() => done(` + expression + `))))`
	x, err := chromedp.Run(p.ctx, chromedp.Evaluate[string](frame, chromedp.EvalAwaitPromise))
	if err != nil {
		p.t.Fatal(err)
	}
	return x
}

// complaints fails the test if the console has errors or warnings.
func (p page) complaints() {
	p.t.Helper()
	all, err := p.console.Complaints(p.ctx)
	if err != nil {
		p.t.Fatal(err)
	}
	for _, c := range all {
		p.t.Error(c)
	}
}
