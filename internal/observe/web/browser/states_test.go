//go:build unix

package browser

import (
	"encoding/json"
	"fmt"
	"net/url"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"github.com/chromedp/chromedp"
	"github.com/chromedp/chromedp/kb"
)

// endless has such short steps that a cluster puts all nodes but one on standby.
var endless = strings.Replace(job, "epochs: 1000", "epochs: 100000", 1)

const (
	nodeRows = `[...document.querySelectorAll('.nodes li')].map((e) => e.innerText)`
	hasSpeed = `/samples per second\s+\d/.test(document.querySelector('#overview').innerText)`
)

// killOnStandby kills a node on standby that does not serve the page, and returns its name.
func killOnStandby(t *testing.T, p page, run string) string {
	t.Helper()
	await[bool](p, nodeRows+`.filter((row) => row.includes('standby')).length === 2`)
	serving := await[string](p, server)
	var s struct {
		Others []struct{ Node, Addr, Role string }
	}
	if err := json.Unmarshal([]byte(command(t, ".", "status", "--json", run)), &s); err != nil {
		t.Fatal(err)
	}
	for _, m := range s.Others {
		if m.Role == "standby" && m.Node != serving {
			process, err := os.FindProcess(status(t, "--addr", m.Addr).PID)
			if err == nil {
				err = process.Kill()
			}
			if err != nil {
				t.Fatal(err)
			}
			return m.Node
		}
	}
	t.Fatalf("no other node is on standby: %v", s.Others)
	return ""
}

func TestANodeThatIsKilledOnStandbyIsLost(t *testing.T) {
	dir := dirWithJob(t, endless)
	launch := startIn(t, dir, "launch", "-n", "3", "--max-restarts", "0", "--dir", "run", "job.yaml")
	p := open(t, launch.link)
	node := killOnStandby(t, p, filepath.Join(dir, "run"))
	event := node + " lost: it was on standby"
	for _, p := range []page{p, open(t, startIn(t, dir, "view", "run").link)} {
		await[bool](p, fmt.Sprintf(`%s.some((row) => row.includes(%q) && row.includes('lost'))`, nodeRows, node))
		await[bool](p, fmt.Sprintf(`document.querySelector('.events .bad')?.innerText.includes(%q)`, event))
		if n := strings.Count(p.said(), event); n != 1 {
			t.Errorf("the page has the event %d times", n)
		}
		p.complaints()
	}
	got := command(t, dir, "status", "--events", "200", "run")
	if !regexp.MustCompile(`(?m)^` + node + ` +lost `).MatchString(got) {
		t.Errorf("dlnode status does not list %s as lost:\n%s", node, got)
	}
	launch.end(os.Interrupt)
	if n := strings.Count(launch.output(), event); n != 1 {
		t.Errorf("the terminal has the event %d times", n)
	}
}

func TestANodeThatIsRestartedFromStandbyHasOneRow(t *testing.T) {
	dir := dirWithJob(t, endless)
	p := open(t, startIn(t, dir, "launch", "-n", "3", "--dir", "run", "job.yaml").link)
	node := killOnStandby(t, p, filepath.Join(dir, "run"))
	await[bool](p, fmt.Sprintf(`document.querySelector('.events').innerText.includes(%q)`, node+" lost"))
	await[bool](p, nodeRows+`.length === 3 && !`+nodeRows+`.some((row) => row.includes('lost'))`)
	p.complaints()
}

func TestItemsWithTheSameKeyLeaveNoElementBehind(t *testing.T) {
	got := evaluate(t, "dom.js", `({ h, list }) => {
		const parent = h('ul');
		return ['abb', 'abb', 'ab'].map((keys) => {
			list(parent, [...keys], String, (key) => h('li', {}, key));
			return parent.textContent;
		});
	}`)
	if want := `["abb","abb","ab"]`; got != want {
		t.Errorf("got %s, want %s", got, want)
	}
}

// The open tab and dlnode view both say how a run has ended.
func TestTheEndOfARunIsNamed(t *testing.T) {
	train, launch := []string{"train"}, []string{"launch", "-n", "3"}
	interrupt := func(p *process) { p.end(os.Interrupt) }
	stop := func(p *process) {
		command(p.t, p.cmd.Dir, "stop", "run")
		p.output()
	}
	for name, c := range map[string]struct {
		command []string
		end     func(*process)
		state   string
	}{
		"Ctrl-C of train":  {train, interrupt, "Stopped"},
		"Ctrl-C of launch": {launch, interrupt, "Stopped"},
		"stop of launch":   {launch, stop, "Stopped"},
		"kill":             {train, func(p *process) { p.end(os.Kill) }, "Unreachable"},
	} {
		t.Run(name, func(t *testing.T) {
			dir := dirWithJob(t, endless)
			training := startIn(t, dir, append(c.command, "--dir", "run", "job.yaml")...)
			tab := open(t, training.link)
			await[bool](tab, hasSpeed)
			c.end(training)
			await[bool](tab, `['over', 'silent'].includes(document.querySelector('#connection').className)`)
			for _, p := range []page{tab, open(t, startIn(t, dir, "view", "run").link)} {
				p.awaitState(c.state)
				p.wantText("training time", "no lost", "no time remaining")
				if p.afterFrame(`String(`+hasSpeed+`)`) != "false" {
					t.Errorf("the header has a speed:\n%s", p.said())
				}
				p.complaints()
			}
		})
	}
}

// diverging trains for some seconds, until its learning rate explodes.
var diverging = strings.Replace(endless, "{adam: {learning_rate: 0.001}}",
	"{sgd: {learning_rate: {schedule: piecewise, initial: 0.01, boundaries: [20000], values: [1e30]}}}", 1)

func TestADivergedRunShowsItsErrorAndTheRemedy(t *testing.T) {
	for _, args := range [][]string{{"train"}, {"launch", "-n", "3"}} {
		t.Run(args[0], func(t *testing.T) {
			dir, tab := dirWithJob(t, diverging), newTab(t)
			training := startIn(t, dir, append(args, "--dir", "run", "job.yaml")...)
			tab.do(chromedp.Navigate(training.link))
			training.output()
			await[bool](tab, `document.querySelector('#connection').className === 'over'`)
			for _, p := range []page{tab, open(t, startIn(t, dir, "view", "run").link)} {
				p.awaitState("Failed")
				p.wantText("the gradient of", "lower the learning rate", "no retrying it", "no time remaining")
				p.complaints()
			}
		})
	}
}

func TestATabShowsOnlyTheRunThatHasItsPortNow(t *testing.T) {
	const lastEpoch = `+document.querySelector('.epochs tbody th')?.textContent`
	const shownEpoch = `+document.querySelector('.state').textContent.match(/epoch (\d+) of/)?.[1]`
	dir := dirWithJob(t, endless)
	first := startIn(t, dir, "train", "--dir", "first", "job.yaml")
	link, err := url.Parse(first.link)
	if err != nil {
		t.Fatal(err)
	}
	train := func(dir, run string) *process {
		return startIn(t, dir, "train", "--http", link.Host, "--dir", run, "job.yaml")
	}
	p := open(t, first.link)
	p.do(chromedp.Click(chromedp.CSS(".epochs summary")))
	await[bool](p, epochs+` >= 100`)
	first.end(os.Interrupt)
	p.awaitState("Stopped")

	// A resumed run keeps its curves.
	before, resumed := await[int](p, epochs), train(dir, "first")
	await[bool](p, fmt.Sprintf(`%s > %d && %[1]s === %[3]s`, epochs, before, lastEpoch))
	p.do(chromedp.Focus(chromedp.CSS("#figure .axis")), chromedp.KeyEvent(kb.Home))
	await[bool](p, `document.activeElement.getAttribute('aria-valuetext').startsWith('epoch 1.')`)
	resumed.end(os.Kill)
	p.awaitState("Unreachable")

	// The same job in another directory has the same ID, and none of the epochs.
	again := train(dir, "second")
	p.awaitState("Training")
	if ahead := p.afterFrame(`String(` + lastEpoch + ` > ` + shownEpoch + `)`); ahead != "false" {
		t.Errorf("the page has epochs that the run has not reached:\n%s", p.said())
	}
	again.end(os.Kill)

	other := train(dirWithJob(t, strings.Replace(endless, "name: watched", "name: other\nseed: 7", 1)), "run")
	await[bool](p, `document.querySelector('#overview h1').innerText === 'other'`)
	p.wantText("no watched", "no 2 runs")
	other.end(os.Kill)
	p.complaints()
}
