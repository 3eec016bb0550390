package fleet

import (
	"cmp"
	"errors"
	"fmt"
	"io/fs"
	"maps"
	"slices"
	"strings"

	"github.com/dlnode/dlnode/internal/launch/supervise"
	"github.com/dlnode/dlnode/internal/sys/files"
	"github.com/dlnode/dlnode/train"
)

// Failure is the error of a fleet that neither finished its job nor left gracefully.
type Failure struct {
	Status int // common exit status of all nodes, or 1 if they differ
	Text   string
	Killed bool // a node ended by SIGKILL
}

func (f *Failure) Error() string { return f.Text }

// agree returns the common result of all finished nodes, nil if no node has finished and saved it. The error lists
// the results that differ.
func agree(results map[string]*train.Result) (*train.Result, error) {
	nodes := map[string][]string{}
	var common *train.Result
	var assessment *train.Assessment // not every node has one
	saved := false
	for _, id := range slices.Sorted(maps.Keys(results)) {
		if r := results[id]; r.Finished {
			if r.ModelSHA256 != "" { // else it was stopped while it hashed the model
				text := fmt.Sprintf("step %d, model %s, state %s", r.Step, r.ModelSHA256, r.StateSHA256)
				nodes[text] = append(nodes[text], id)
			}
			assessment = cmp.Or(assessment, r.Assessment)
			saved = saved || r.Error == ""
			if common == nil || r.Checkpoint != "" && (r.ModelSHA256 != "" || common.ModelSHA256 == "") {
				common = r
			}
		}
	}
	switch {
	case len(nodes) <= 1 && !saved: // failure says why
		return nil, nil
	case len(nodes) <= 1:
		common.Assessment = assessment
		return common, nil
	}
	return nil, &Failure{Status: 1, Text: "the results of the nodes differ:" + nodesByText(nodes)}
}

// unconfirmed returns how the finished nodes ended, or nil if one of them exited with status 0.
func unconfirmed(reports []supervise.Report, results map[string]*train.Result) error {
	reasons := map[string][]string{}
	for _, n := range reports {
		r := results[n.ID]
		if r == nil || !r.Finished {
			continue
		}
		if n.Last.OK() {
			return nil
		}
		text := endReason(n, r)
		reasons[text] = append(reasons[text], n.ID)
	}
	return errors.New("no finished node exited cleanly:" + nodesByText(reasons))
}

// nodesByText writes a line for each text with the nodes that have it, most nodes first.
func nodesByText(nodes map[string][]string) string {
	order := slices.SortedFunc(maps.Keys(nodes), func(a, b string) int {
		return cmp.Or(cmp.Compare(len(nodes[b]), len(nodes[a])), cmp.Compare(nodes[a][0], nodes[b][0]))
	})
	for i, text := range order {
		order[i] = "\n  " + strings.Join(nodes[text], ", ") + ": " + text
	}
	return strings.Join(order, "")
}

// fatal is the exit status of a node if the run fails on all nodes.
const fatal = 5

// failure returns why no node finished, or nil if a node left gracefully and so saved the state.
func failure(reports []supervise.Report, result func(id string) *train.Result) error {
	reasons, statuses := map[string][]string{}, map[int]bool{}
	if i := slices.IndexFunc(reports, func(n supervise.Report) bool { return n.Last.Status == fatal }); i >= 0 {
		reports = slices.DeleteFunc(slices.Clone(reports), func(n supervise.Report) bool { return n.Last.OK() }) // they were too late to fail
	}
	for _, n := range reports {
		switch {
		case n.Starts == 0:
			continue
		case n.Last.OK() && (n.Outcome == supervise.Left || result(n.ID) != nil && result(n.ID).Reason == "stopped"): // by dlnode stop
			return nil
		}
		text := endReason(n, result(n.ID))
		reasons[text] = append(reasons[text], n.ID)
		statuses[exitStatus(n.Last)] = true
	}
	if len(reasons) == 0 {
		return nil
	}
	f := &Failure{Status: 1, Text: "no node finished:" + nodesByText(reasons)}
	f.Killed = slices.ContainsFunc(reports, func(n supervise.Report) bool { return n.Last.Killed() })
	if len(statuses) == 1 {
		f.Status = slices.Collect(maps.Keys(statuses))[0]
	}
	return f
}

// exitStatus returns the exit status for a process that ended in this way.
func exitStatus(e supervise.Exit) int {
	if e.Err != nil || e.Signal != "" || e.Status == 0 {
		return 1
	}
	return e.Status
}

// endReason returns why a node ended: its error, or the end of its log.
func endReason(n supervise.Report, r *train.Result) string {
	if r != nil && r.Error != "" {
		return r.Error
	}
	message, err := exitMessage(n.Last, n.Log)
	switch {
	case err != nil:
		return fmt.Sprintf("%v (%v)", n.Last, err)
	case message != "":
		return fmt.Sprintf("%v: %s", n.Last, message)
	}
	return n.Last.String()
}

// exitMessage returns the log's message about an exit, or "" if a signal killed the process.
func exitMessage(e supervise.Exit, log string) (string, error) {
	if e.Signal != "" && !e.Crashed() {
		return "", nil
	}
	b, err := files.ReadStored(log, files.MaxJSON)
	if err != nil && !errors.Is(err, fs.ErrNotExist) {
		return "", err
	}
	return endOf(string(b)), nil
}

// endOf returns the last error or crash of the program in a log, or else its last line.
func endOf(log string) string {
	lines := strings.Split(strings.TrimRight(log, "\n"), "\n")
	for i, line := range slices.Backward(lines) {
		for _, mark := range []string{"dlnode: ", "panic: ", "fatal error: ", "SIGABRT: ", "SIGILL: ", "SIGBUS: ", "SIGSEGV: "} {
			if strings.HasPrefix(line, mark) {
				lines[i] = strings.TrimPrefix(line, "dlnode: ")
				return strings.Join(lines[i:min(len(lines), i+maxLines)], "\n")
			}
		}
	}
	return lines[len(lines)-1]
}

// maxLines is the maximum number of log lines shown. An error can list its reasons on several lines.
const maxLines = 12
