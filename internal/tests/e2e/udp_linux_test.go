package e2e

import (
	"encoding/json"
	"fmt"
	"path/filepath"
	"slices"
	"strings"
	"syscall"
	"testing"
	"time"

	"github.com/dlnode/dlnode/internal/engine/locate"
	"github.com/dlnode/dlnode/internal/rundir"
	"github.com/dlnode/dlnode/internal/testutil/rig"
	"github.com/dlnode/dlnode/train"
)

// loseUDP sends the gossip datagrams of a machine to a router that does not exist.
func (o office) loseUDP(machine int) {
	err := o.Configure(machine,
		"neighbor add 10.79.0.254 lladdr 02:00:00:00:00:fe dev eth0",
		"route add default via 10.79.0.254 table 7",
		"rule add ipproto udp dport 7946 table 7")
	if err != nil {
		o.t.Skip("needs policy routing: ", err)
	}
}

// runAt returns what dlnode status says about the whole run at a machine, without the numbers that change with each
// step. It returns "" if the node does not answer.
func (o office) runAt(machine int) string {
	var s train.Status
	code, out := o.command(machine, "s3cret-one", "status", "--json", o.IP(machine))
	if code != 0 || json.Unmarshal([]byte(out), &s) != nil {
		return ""
	}
	var nodes []string
	for _, m := range slices.Concat(s.Members, s.Others) {
		nodes = append(nodes, m.Node+":"+m.Role)
	}
	slices.Sort(nodes)
	text := fmt.Sprintf("%v, view %q of %d", nodes, s.View, s.Progress.World)
	if s.View == "" {
		text += fmt.Sprintf(", waits at step %d for %s", s.Progress.Step, s.Progress.Waiting)
	}
	return text
}

// awaitAgreement waits until some machines describe the run alike, and as wanted.
func (o office) awaitAgreement(what string, machines []int, wanted func(answer string) bool) {
	o.t.Helper()
	var answers []string
	defer func() { o.t.Logf("%s:\n%s", what, strings.Join(answers, "\n")) }()
	o.until(what, func() bool {
		time.Sleep(100 * time.Millisecond) // each question is a process
		answers = nil
		for _, machine := range machines {
			answers = append(answers, o.runAt(machine))
		}
		return wanted(answers[0]) && len(slices.Compact(slices.Clone(answers))) == 1
	})
}

// With one microbatch in a step, one node trains and the others go on standby if they may.
func TestStatusAndStopAreTheSameAtAnyNodeAndWithoutUDP(t *testing.T) {
	j := network{samples: 400, features: 16, units: 16, epochs: 1000000, global: 8, micro: 8, every: 100000}.job("udp")
	for name, c := range map[string]struct {
		mute    []int // the machines whose datagrams are lost
		standby bool
	}{
		"all UDP passes":         {nil, true},
		"one machine sends none": {[]int{2}, true},
		"only TCP":               {[]int{0, 1, 2}, true},
		"only TCP, all train":    {[]int{0, 1, 2}, false},
	} {
		t.Run(name, func(t *testing.T) {
			inParallel(t)
			o := office{newFleet(t, j), newNetwork(t, 3)}
			all, names := []int{0, 1, 2}, []string{"a", "b", "c"}
			for _, machine := range c.mute {
				o.loseUDP(machine)
			}
			start := func(machine int) *process {
				n := rig.Node{Place: o.Place(machine), Standby: c.standby, Flags: []string{"--min-nodes=3"}}
				n.Env = []string{"DLNODE_SECRET=" + strings.Repeat("s3cret-one", 8)}
				return o.start(names[machine], n)
			}
			trains := func(answer string) bool {
				if !c.standby {
					return strings.HasSuffix(answer, " of 3")
				}
				return strings.Count(answer, ":standby") == 2 && strings.HasSuffix(answer, " of 1")
			}
			follower := func() int {
				answer := o.runAt(0)
				return slices.IndexFunc(names, func(id string) bool {
					return !strings.Contains(answer, id+":coordinator")
				})
			}
			nodes := []*process{start(0), start(1), start(2)}
			o.awaitAgreement("training", all, trains)

			gone := follower()
			nodes[gone].signal(syscall.SIGTERM)
			nodes[gone].exit()
			rest := slices.Delete(slices.Clone(all), gone, gone+1)
			o.awaitAgreement("the pause", rest, func(s string) bool { return strings.Contains(s, "min_nodes") })

			nodes[gone] = start(gone)
			o.awaitAgreement("training again", all, trains)

			code, out := o.command(0, "s3cret-one", "stop", o.IP(follower()))
			for _, p := range nodes {
				exit := p.exit()
				saved, err := locate.ProgressOf(rundir.Dir(filepath.Join(o.dir, p.ID)))
				check(t, err)
				if code != 0 || exit != 0 || strings.Count(out, fmt.Sprintf(": stopped at step %d\n", saved.Step)) != 3 {
					t.Errorf("%s: code %d, step %d; stop: code %d\n%s", p.ID, exit, saved.Step, code, out)
				}
				if e, gaveUp := p.Output().Event("stuck"); gaveUp {
					t.Errorf("%s: %s", p.ID, e.Text)
				}
			}
		})
	}
}
