//go:build unix

package browser

import (
	"fmt"
	"os"
	"path/filepath"
	"testing"

	"github.com/chromedp/chromedp"
)

// The command that is attached to a run on hosts serves its page. ssh is a stand-in that runs both hosts on this machine.
func TestThePageOfARunOnHosts(t *testing.T) {
	dir := t.TempDir()
	for name, text := range map[string]string{
		filepath.Join(dir, "job.yaml"): job,
		filepath.Join(dir, "ssh"):      "#!/bin/sh\nfor last; do :; done\nHOME=${0%/*} exec sh -c \"$last\"\n",
		filepath.Join(built, "merged"): "#!/bin/sh\nexec dlnode \"$@\" 2>&1\n", // train logs the address
	} {
		if err := os.WriteFile(name, []byte(text), 0o700); err != nil {
			t.Fatal(err)
		}
	}
	t.Setenv("PATH", dir+":"+built+":"+os.Getenv("PATH"))
	run := filepath.Join(dir, "run")
	lines := program(t, "merged", "train", filepath.Join(dir, "job.yaml"), "--dir", run, "--hosts", "alder,birch", "--bind", "127.0.0.1:0", "--threads", "1")
	p := open(t, address(t, lines))
	await[bool](p, `['alder', 'birch'].every((host) => document.querySelector('.nodes')?.textContent.includes(host))`)
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")))
	await[bool](p, fmt.Sprintf(`%s > %d`, epochs, await[int](p, epochs)))
	await[bool](p, `document.querySelector('.events')?.textContent.includes('alder')`) // from the copied journals
	p.complaints()
}
