package tune

import (
	"math"
	"slices"
	"strconv"
	"strings"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
	"github.com/dlnode/dlnode/job"
)

// rangeFields maps the fields of a range, and their synonyms from Keras Tuner and Optuna, to canonical names.
var rangeFields = map[string]string{
	"min": "min", "min_value": "min", "low": "min",
	"max": "max", "max_value": "max", "high": "max",
	"step": "step", "log": "log", "sampling": "log", "name": "name", "default": "default",
	"choice": "choice", "choices": "choice", "values": "choice", "boolean": "boolean",
}

// isRange reports whether a map is a range rather than a job section: it has both bounds, or choices. One bound is enough if
// all other fields are range fields, so that the missing bound can be reported.
func isRange(entries []job.Entry) bool {
	has, unknown := map[string]bool{}, 0
	for _, e := range entries {
		name, ok := rangeFields[strings.ToLower(e.Key.Value)]
		if !ok {
			unknown++
		}
		has[name] = true
		if e.Key.Value == "choice" {
			return true
		}
	}
	return has["min"] && has["max"] || unknown == 0 && (has["min"] || has["max"] || has["choice"] || has["boolean"])
}

// parameter reads a range.
func (r *reader) parameter(at place, n *yaml.Node, entries []job.Entry) *node {
	p := Param{Name: at.path, When: at.when, path: at.path, line: n.Line}
	given := map[string]*yaml.Node{}
	before := len(r.errs)
	for _, e := range entries {
		name, ok := rangeFields[strings.ToLower(e.Key.Value)]
		switch {
		case !ok:
			r.fail(e.Key, at.path, "unknown field %s in a range (want %s)", e.Key.Value, field.Options(e.Key.Value, []string{"min", "max", "step", "log", "choice", "default", "name"}))
		case given[name] != nil:
			r.fail(e.Key, at.path, "%s given twice", name)
		default:
			given[name] = resolve(e.Value)
		}
	}
	own := r.name(&p, at, given["name"])
	var out *node
	switch {
	case len(r.errs) > before:
		return &node{yaml: n}
	case given["choice"] != nil || given["boolean"] != nil:
		for _, name := range []string{"min", "max", "step", "log"} {
			if given[name] != nil {
				r.fail(n, at.path, "%s cannot be combined with choice (use either choice, or min and max)", name)
			}
		}
		out = r.choice(at, &p, n, given["choice"], own)
	default:
		r.bounds(at, &p, n, given)
		r.add(n, at, p, own)
		out = &node{yaml: n}
	}
	if given["default"] != nil && len(r.errs) == before {
		r.setDefault(at, r.search.param(p.Name), given["default"])
	}
	out.param = p.Name
	return out
}

// name applies an explicit parameter name, in which # stands for the index of the copy of a repeated block.
func (r *reader) name(p *Param, at place, n *yaml.Node) (own bool) {
	if n == nil {
		if r.search.find(p.Name) != nil { // in another choice of the same layer, for example
			p.Name = unused(p.Name, func(name string) bool { return r.search.find(name) != nil })
		}
		return false
	}
	malformed := n.Value == "" || len(n.Value) > 100 || strings.ContainsAny(n.Value, " \t\n<>=!+-*/,\"")
	if n.Kind != yaml.ScalarNode || n.Value == weights || malformed {
		r.fail(n, at.path+".name", "must be a name without whitespace, commas or operators, and must not be "+weights)
		return false
	}
	p.Name = strings.ReplaceAll(n.Value, "#", strconv.Itoa(at.copy))
	return true
}

// unused appends the smallest number that makes a name unique.
func unused(name string, used func(string) bool) string {
	for i := 2; ; i++ {
		if try := name + "~" + strconv.Itoa(i); !used(try) {
			return try
		}
	}
}

// add appends a parameter. Ranges with the same explicit name are one parameter, which is active if any of them is.
func (r *reader) add(n *yaml.Node, at place, p Param, own bool) {
	first := r.search.find(p.Name)
	switch {
	case first == nil && len(r.search.Params) == maxParams:
		r.fail(n, at.path, "more than %d ranges", maxParams)
	case first == nil:
		r.search.Params = append(r.search.Params, p)
	case !own || !first.sameRange(&p):
		r.fail(n, at.path, "a different range is also named %s (make the ranges equal, or rename one)", p.Name)
	default:
		shared := 0
		for shared < min(len(first.When), len(p.When)) && first.When[shared] == p.When[shared] {
			shared++
		}
		first.When = first.When[:shared]
	}
}

func (p *Param) sameRange(q *Param) bool {
	return p.Kind == q.Kind && p.Min == q.Min && p.Max == q.Max && p.Step == q.Step && p.Log == q.Log && slices.Equal(p.Choices, q.Choices)
}

// bounds reads a numeric range.
func (r *reader) bounds(at place, p *Param, n *yaml.Node, given map[string]*yaml.Node) {
	p.Kind = Integer
	number := func(name string, to *float64) {
		v := given[name]
		if v == nil {
			return
		}
		tag := v.ShortTag()
		isNumber := v.Kind == yaml.ScalarNode && (tag == "!!int" || tag == "!!float")
		if !isNumber || v.Decode(to) != nil || !finite(*to) {
			r.fail(v, at.path+"."+name, "%s (want a number)", summary(v, false))
		} else if tag == "!!float" && !(whole(*to) && strings.ContainsAny(v.Value, "eE")) { // 1e3 is an integer, 1.0 is not
			p.Kind = Real
		}
	}
	before := len(r.errs)
	for _, name := range []string{"min", "max"} {
		if given[name] == nil {
			r.fail(n, at.path+"."+name, "missing (want a number)")
		}
	}
	number("min", &p.Min)
	number("max", &p.Max)
	number("step", &p.Step)
	p.Log = r.logarithmic(at, given["log"])
	switch {
	case len(r.errs) > before:
	case p.Min >= p.Max:
		r.fail(n, at.path, "min %v is not below max %v", p.Min, p.Max)
	case p.Log && p.Min <= 0:
		r.fail(n, at.path+".min", "%v is not allowed with log (want a number above 0)", p.Min)
	case given["step"] != nil && p.Log && p.Step <= 1:
		r.fail(given["step"], at.path+".step", "%v is not allowed with log (want a factor above 1)", p.Step)
	case given["step"] != nil && (p.Step <= 0 || !p.Log && p.Step > p.Max-p.Min):
		r.fail(given["step"], at.path+".step", "%v is not allowed (want a number above 0, at most max − min)", p.Step)
	case math.Abs(p.Min) > 1<<52 || math.Abs(p.Max) > 1<<52:
		r.fail(n, at.path, "the bounds must not exceed 2^52 in magnitude")
	}
}

// logarithmic reads log: true, or sampling: log as in Keras Tuner.
func (r *reader) logarithmic(at place, n *yaml.Node) bool {
	if n == nil {
		return false
	}
	switch strings.ToLower(n.Value) {
	case "true", "yes", "on", "log":
		return true
	case "false", "no", "off", "linear", "null", "none", "uniform":
		return false
	}
	r.fail(n, at.path+".log", "%s (want true or false; reverse_log is not supported)", summary(n, false))
	return false
}

// choice reads a list of values, which may contain ranges.
func (r *reader) choice(at place, p *Param, n, list *yaml.Node, own bool) *node {
	if list == nil { // boolean
		list = &yaml.Node{Kind: yaml.SequenceNode, Line: n.Line, Content: []*yaml.Node{
			{Kind: yaml.ScalarNode, Value: "false", Line: n.Line}, {Kind: yaml.ScalarNode, Value: "true", Line: n.Line}}}
	}
	if list.Kind != yaml.SequenceNode || len(list.Content) < 2 {
		r.fail(list, at.path+".choice", "%s (want a list of two or more values)", summary(list, false))
		return &node{yaml: n}
	}
	p.Kind, p.Max = Choice, float64(len(list.Content)-1)
	p.Choices, p.Ordered = texts(list.Content), ascending(list.Content)
	r.add(n, at, *p, own)
	out := &node{yaml: n}
	for i, item := range list.Content {
		in := at.given(Condition{p.Name, float64(i), float64(i)})
		in.depth++
		out.items = append(out.items, r.value(in, item))
	}
	return out
}

// texts returns the shortest labels that distinguish the choices.
func texts(choices []*yaml.Node) []string {
	for _, short := range []bool{true, false} {
		out := make([]string, len(choices))
		for i, c := range choices {
			out[i] = summary(resolve(c), short)
		}
		if sorted := slices.Sorted(slices.Values(out)); len(slices.Compact(sorted)) == len(out) {
			return out
		}
	}
	out := make([]string, len(choices))
	for i, c := range choices {
		out[i] = strconv.Itoa(i+1) + ": " + summary(resolve(c), false)
	}
	return out
}

// ascending reports whether the choices are numbers in strictly ascending or descending order.
func ascending(choices []*yaml.Node) bool {
	up, down := true, true
	var last float64
	for i, c := range choices {
		var x float64
		if tag := resolve(c).ShortTag(); tag != "!!int" && tag != "!!float" || resolve(c).Decode(&x) != nil {
			return false
		}
		up = up && (i == 0 || x > last)
		down = down && (i == 0 || x < last)
		last = x
	}
	return up || down
}
