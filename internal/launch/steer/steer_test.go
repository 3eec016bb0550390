package steer

import (
	"fmt"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"
)

// Random schedules are in package dispatch, where they include the client's record.

var verbs = strings.Fields("- Run Hold Stop Seed TakeOver Fetch FetchLogs FetchRest " +
	"Settle Forget Resume Say Warn Remove Leave")

func up(name string, v View) Machine {
	v.Own.Node = name
	return Machine{Name: name, Node: name, Used: !v.Absent, Link: Up, View: v}
}

func away(name string, link Link) Machine {
	return Machine{Name: name, Node: name, Used: true, Link: link, Trouble: "no route"}
}

func unlisted(m Machine) Machine {
	m.Unlisted = true
	return m
}

func saved(node string, step uint64) Dir { return Dir{Node: node, Newest: step, Step: step} }

// outcomes says how copies end.
type outcomes struct{ ofState, ofLogs Outcome }

// play returns the actions of 20 minutes, each after its second. The machines receive their orders and end a node on Hold.
// change, which may be nil, is called in each second.
// Copies end at once, with the given outcomes; other tasks never end.
func play(cfg Config, local Local, fetch outcomes, machines []Machine, change func(int64, []Machine)) string {
	transcript := ""
	s := New(time.Unix(0, 0), cfg)
	for second := range int64(1200) {
		if change != nil {
			change(second, machines)
		}
		for i, m := range machines {
			machines[i].Own.Ahead = m.Own.Step > local.Step
			for j, d := range m.Siblings {
				m.Siblings[j].Ahead = d.Step > local.Step
			}
		}
		for _, a := range s.Next(time.Unix(second, 0), local, machines) {
			transcript += strings.Join(strings.Fields(fmt.Sprintln(second, verbs[a.Verb], a.Machine, a.Dir.Node, a.Text)), " ") + "\n"
			switch i := slices.IndexFunc(machines, func(m Machine) bool { return m.Name == a.Machine }); a.Verb {
			case Run, Stop:
				machines[i].Obeys = a.Verb
			case Hold:
				machines[i].Independent, machines[i].Own.Active = false, false
				machines[i].Phase, machines[i].Obeys = "", Hold
			case Settle:
				machines[i].Settled = true
			case Forget:
				machines = slices.Delete(machines, i, i+1)
			case Fetch:
				if s.Done(a, fetch.ofState); fetch.ofState.Error == "" {
					local = Local{Version: a.Dir.Newest, Step: a.Dir.Step, Final: a.Dir.Step == cfg.Steps}
				}
			case FetchLogs, FetchRest:
				s.Done(a, fetch.ofLogs)
			case Remove, Leave:
				return transcript
			}
		}
	}
	return transcript
}

func TestDecisions(t *testing.T) {
	var (
		fresh    = Config{Steps: 100}
		attach   = Config{Steps: 100, Seeded: true, Firewall: "open 7946"}
		stop     = Config{Steps: 100, Seeded: true, Goal: Collect}
		pods     = Config{Steps: 100, Seeded: true, RemovesUnseen: true}
		empty    = View{Absent: true}
		bucket   = Config{Steps: 100, Access: "add a key"}
		denied   = View{Absent: true, Denied: "no key"}
		seeking  = View{Phase: Running, Seeking: true}
		trains   = View{Phase: Running, Independent: true, Step: 35, Own: Dir{Active: true, Newest: 30, Step: 30}}
		stopped  = func(step uint64) View { return View{Phase: Stopped, Own: saved("", step)} }
		sees     = func(d Dir) View { return View{Absent: true, Siblings: []Dir{d}} }
		all      = func(machines ...Machine) []Machine { return machines }
		search   = Config{Seeded: true, Spread: true}
		finished = View{Phase: Finished, Seeded: true, Own: saved("", 100)}
		sharing  = View{Phase: Finished, Own: saved("", 100), Siblings: []Dir{saved("a", 30)}}
		alias    = up("a.lan", View{Absent: true, Instance: "1"})
		aliased  = unlisted(up("a", trains))
		// at replaces the last machine.
		at = func(when int64, m Machine) func(int64, []Machine) {
			return func(second int64, all []Machine) {
				if second == when {
					all[len(all)-1] = m
				}
			}
		}
	)
	aliased.Instance = "1"
	for name, c := range map[string]struct {
		cfg         Config
		machines    []Machine
		want, never string // regular expressions
		fetch, logs Outcome
		local       Local
		change      func(second int64, all []Machine)
	}{
		"the first host is preferred briefly": {
			cfg: fresh, machines: all(away("a", Untried), up("b", empty)), want: `^2 Seed b`, never: "Run"},
		"a new run does not begin if a machine lacks access": {
			cfg: bucket, machines: all(up("a", empty), away("b", Pending)), change: at(5, up("b", denied)),
			want: `^5 Remove`, never: "Seed"},
		"a machine that cannot try the bucket delays the run briefly": {
			cfg: bucket, machines: all(up("a", empty), away("b", Pending)), want: `waiting for b to try.*^20 Seed a`},
		"a later machine without access is left out": {
			cfg: Config{Seeded: true, Access: "add a key"}, machines: all(up("a", trains), up("b", denied)),
			want: `b is left out: it cannot read the data: no key add a key.*Run a`, never: "Run b"},
		"pods are awaited for 15 minutes": {
			cfg: fresh, machines: all(away("a", Pending)), want: `^900 Remove`},
		"a run that nothing reaches stays": {
			cfg: attach, machines: all(away("a", Down)), want: `^0 Leave`},
		"the only host is lost": {
			cfg: attach, machines: all(away("a", Down), up("b", empty)), want: `later steps of a are computed again.*^10 Seed b`},
		"a host has a new address": {
			cfg: attach, machines: all(unlisted(away("a", Down)), up("b", sees(saved("a", 30)))), want: `^0 TakeOver b a`, never: "Seed"},
		"its old address is forgotten": {
			cfg: attach, machines: all(unlisted(away("a", Down)), up("b", View{Former: []string{"a"}})), want: `^0 Forget a`},
		"a clone does not stand for its original": {
			cfg: stop, machines: all(away("a", Down), up("b", View{Phase: Stopped, Former: []string{"a"}})), want: `Leave a does not`},
		"two hosts have exchanged their addresses": {
			cfg: attach, machines: all(up("a", sees(saved("b", 30))), up("b", sees(saved("a", 30)))), want: `TakeOver a b.*TakeOver b a`},
		"hosts share a home": {
			cfg: attach, machines: all(up("a", trains), up("b", sees(saved("a", 30)))), want: `^0 Run b`, never: "TakeOver"},
		"a host has two names": {
			cfg: fresh, machines: all(up("a", View{Absent: true, Instance: "1"}), up("b", View{Absent: true, Instance: "1"})),
			want: `same machine as a.*Forget b.*Seed a`},
		"a host is no longer listed": {
			cfg: attach, machines: all(unlisted(up("a", trains)), up("b", trains)),
			want: `^0 Hold a.*^1 Fetch a.*^2 FetchRest a.*^3 Settle a`},
		"a host is respelled": {
			cfg: attach, machines: all(aliased, up("b", trains), alias), want: `Forget a.lan.*Run a$`, never: "Hold"},
		"its new name answers late": {
			cfg: attach, machines: all(aliased, up("b", trains), away("a.lan", Down)), change: at(5, alias), want: `^5 Run a$`, never: "Run a.lan"},
		"the only host is behind the client": {
			cfg: attach, local: Local{Version: 90, Step: 90}, machines: all(up("a", trains)), want: `from step 90.*Seed a`, never: "continues without"},
		"an early pod reports no step": {
			cfg: attach, local: Local{Version: 90, Step: 90}, machines: all(up("a", View{Seeded: true, Own: Dir{Newest: 90}})), want: `Run a`, never: "Seed"},
		"a node returns from standby": {
			cfg: attach, machines: all(up("a", trains), up("b", trains)), change: at(5, up("b", View{Phase: Running, Obeys: Run})),
			want: `continues without`, never: "is needed"},
		"a host has lost its files": {
			cfg: stop, machines: all(Machine{Name: "a", Used: true, Link: Up, View: empty}), want: `Warn a answers, but has no files`},
		"the pods are removed": {
			cfg: attach, machines: all(up("a", trains)), change: at(5, away("a", Gone)), want: `^5 Remove`},
		"the journal is awaited after the final checkpoint": {
			cfg: attach, machines: all(up("a", finished)), change: at(1, away("a", Down)), want: `^30 Warn .*journal.*^30 Remove`},
		"also by the next command": {
			cfg: stop, local: Local{Step: 100, Final: true}, machines: all(away("a", Pending)),
			change: at(9, up("a", finished)), want: `FetchRest a`},
		"a silent pod keeps its volume": {
			cfg: pods, machines: all(away("a", Down), up("b", finished)), want: `FetchRest b.*Leave a .*journal`},
		"unless the user has scaled it away": {
			cfg: pods, machines: all(unlisted(away("a", Down)), up("b", finished)), want: `Warn a .*journal.*Remove`},
		"a lost result of a search is computed again, once": {
			cfg: search, machines: all(away("a", Down), up("b", finished)), want: `Fetch b.*Resume.*Leave a does not`},
		"but not after a stop": {
			cfg: search, machines: all(up("a", stopped(30)), up("b", finished)), want: `Remove`, never: "Resume"},
		"checkpoints are replaced faster than they are copied": {
			cfg: Config{Goal: Copy}, machines: all(up("a", trains)), change: func(_ int64, all []Machine) { all[0].Own.Newest++ },
			fetch: Outcome{Error: "cut", Lost: true, Advanced: true}, want: `Leave the newest`},
		"a firewall separates two hosts": {
			cfg: attach, machines: all(up("a", trains), up("b", seeking)), want: `^15 Warn b can't reach a; open 7946`, never: "Hold"},
		"a run moves with its steps": {
			cfg: attach, machines: all(up("a", trains), up("b", seeking), up("c", seeking)),
			want: `^15 Hold a.*^16 Fetch a.*from step 30.*Seed b`, never: "computed again"},
		"a logout ends the node": {
			cfg: attach, machines: all(up("a", View{Independent: true, Mortal: true})),
			want: "enable-linger", never: "continues without"},
		"the newest checkpoint comes first": {
			cfg: stop, machines: all(up("a", stopped(30)), up("b", stopped(40))),
			want: `^1 Fetch b.*FetchRest a.*Remove`, never: "Fetch a"},
		"a host that does not answer may be ahead": {
			cfg: stop, machines: all(away("a", Down), up("b", stopped(40))), want: `Fetch b.*Leave a does not answer`},
		"nothing is later than the end": {
			cfg: attach, machines: all(away("a", Down), up("b", View{Phase: Finished, Own: saved("", 100)})), want: `Remove`, never: "Stop"},
		"a deleted volume is not awaited": {
			cfg: stop, machines: all(away("a", Gone)), want: `^0 Remove`},
		"a starting pod is awaited": {
			cfg: stop, machines: all(away("a", Pending)), want: `waiting for a.*^30 Leave`},
		"a node does not stop": {
			cfg: stop, machines: all(up("a", trains)), want: `waiting for a to stop.*^300 Fetch a.*Leave a has not stopped`},
		"a corrupt checkpoint stays": {
			cfg: stop, machines: all(up("a", stopped(30)), up("b", stopped(40))), fetch: Outcome{Error: "corrupt"},
			want: `Fetch b.*Fetch a.*Leave a has a later`},
		"a copy without progress is given up": {
			cfg: stop, machines: all(up("a", stopped(30))), fetch: Outcome{Error: "cut", Lost: true}, want: `^5 Fetch a.*^7 Leave`},
		"a copy with progress is not": {
			cfg: stop, machines: all(up("a", stopped(30))), fetch: Outcome{Error: "cut", Lost: true, Advanced: true}, want: `^1199 Fetch a`},
		"files that have not arrived stay": {
			cfg: attach, machines: all(up("a", finished)), logs: Outcome{Error: "full"},
			want: `Leave a has files that can't be fetched: full`},
		"the journal of a missing host comes from a shared home": {
			cfg: attach, machines: all(away("a", Down), up("b", sharing)), want: `FetchRest b b.*FetchRest b a.*Remove`},
		"a node that can't stop is not awaited": {
			cfg: stop, machines: all(up("a", View{Phase: Running, Stuck: "silence", Own: Dir{Active: true}})),
			want: `^2 Leave a has not stopped: silence`},
		"its files are fetched again if it stops after all": {
			cfg:      stop,
			machines: all(away("a", Pending), up("b", View{Phase: Running, Stuck: "silence", Own: Dir{Active: true}})),
			change:   at(5, up("b", View{Phase: Stopped, Obeys: Stop, Own: saved("", 40)})),
			want:     `^1 FetchRest b.*^5 Fetch b.*^6 FetchRest b`, never: "7 FetchRest"},
		"a search needs the client until each host has it": {
			cfg: search, machines: all(up("a", trains), up("b", trains), up("c", empty)),
			want: `needed until all machines`, never: "continues without"},
		"a search moves with its trials": {
			cfg: search, machines: all(unlisted(up("a", trains)), up("b", empty)),
			want: `^0 Hold a.*^1 Fetch a.*Seed b`, never: "Settle"},
		"a fetch changes nothing": {
			cfg: Config{Goal: Copy}, machines: all(up("a", trains)), want: `\A0 Fetch a a\n1 FetchLogs a a\n2 Leave\n`},
	} {
		got := play(c.cfg, c.local, outcomes{c.fetch, c.logs}, c.machines, c.change)
		if !regexp.MustCompile("(?ms)"+c.want).MatchString(got) || (c.never != "" && strings.Contains(got, c.never)) {
			t.Errorf("%s: want %q without %q, got:\n%s", name, c.want, c.never, got)
		}
	}
}
