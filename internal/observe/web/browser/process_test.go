//go:build unix

package browser

import (
	"bufio"
	"context"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"time"
)

// A process is a dlnode command that a test can signal, and whose output it can read.
type process struct {
	t    *testing.T
	cmd  *exec.Cmd
	link string // of its live page

	printed []string
	ended   chan struct{} // closed when printed is complete
	wait    func() error
}

// startIn starts dlnode in a directory, and waits until it has printed the link of a page. The test interrupts it at
// its end.
func startIn(t *testing.T, dir string, args ...string) *process {
	t.Helper()
	p := &process{t: t, cmd: exec.Command(filepath.Join(built, "dlnode"), args...), ended: make(chan struct{})}
	out, err := p.cmd.StdoutPipe()
	if err == nil {
		p.cmd.Dir, p.cmd.Stderr = dir, p.cmd.Stdout
		err = p.cmd.Start()
	}
	if err != nil {
		t.Fatal(err)
	}
	p.wait = sync.OnceValue(p.cmd.Wait)
	t.Cleanup(func() {
		_ = p.cmd.Process.Signal(os.Interrupt) // it may have ended
		p.output()
	})
	links := make(chan string, 1)
	go p.read(out, links)
	select {
	case p.link = <-links:
	case <-p.ended:
		t.Fatal("dlnode has ended before its page could be opened")
	}
	return p
}

// read records the output, and sends the first link in it.
func (p *process) read(out io.Reader, links chan<- string) {
	defer close(p.ended)
	for lines := bufio.NewScanner(out); lines.Scan(); {
		fmt.Fprintln(p.t.Output(), lines.Text())
		p.printed = append(p.printed, lines.Text())
		if link := linkPattern.FindString(lines.Text()); link != "" && links != nil {
			links <- link
			links = nil
		}
	}
}

// end sends a signal, and waits for the exit.
func (p *process) end(signal os.Signal) {
	p.t.Helper()
	if err := p.cmd.Process.Signal(signal); err != nil {
		p.t.Fatal(err)
	}
	p.output()
}

// output waits for the exit, and returns all that was printed.
func (p *process) output() string {
	<-p.ended
	_ = p.wait() // an interrupted or failed program has no good exit status
	return strings.Join(p.printed, "\n")
}

// dirWithJob returns a new directory that has a job in job.yaml.
func dirWithJob(t *testing.T, job string) string {
	t.Helper()
	dir := t.TempDir()
	if err := os.WriteFile(filepath.Join(dir, "job.yaml"), []byte(job), 0o600); err != nil {
		t.Fatal(err)
	}
	return dir
}

// command runs dlnode in a directory, and returns its output.
func command(t *testing.T, dir string, args ...string) string {
	t.Helper()
	cmd := exec.Command(filepath.Join(built, "dlnode"), args...)
	cmd.Dir = dir
	out, err := cmd.CombinedOutput()
	if err != nil {
		t.Fatalf("dlnode %s: %v\n%s", strings.Join(args, " "), err, out)
	}
	return string(out)
}

// newTab starts a browser, so that it can open a page without delay. The test closes it.
func newTab(t *testing.T) page {
	t.Helper()
	ctx, stop := context.WithTimeout(t.Context(), 5*time.Minute)
	t.Cleanup(stop)
	ctx, end := Start(ctx)
	t.Cleanup(end)
	p := page{t, ctx, Listen(ctx)}
	p.do(Screen(1440, false))
	return p
}

// awaitState waits until the state in the header of the page begins with a word.
func (p page) awaitState(word string) {
	p.t.Helper()
	await[bool](p, fmt.Sprintf(`document.querySelector('.state')?.innerText.startsWith(%q)`, word))
}

// wantText fails the test unless the page has all texts, apart from those that begin with "no ", which it must lack.
func (p page) wantText(texts ...string) {
	p.t.Helper()
	said := p.afterFrame(`document.body.innerText`)
	for _, text := range texts {
		if rest, isAbsent := strings.CutPrefix(text, "no "); strings.Contains(said, rest) == isAbsent {
			p.t.Errorf("want %q, but the page says:\n%s", text, said)
		}
	}
}
