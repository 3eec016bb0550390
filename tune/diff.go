package tune

import "github.com/dlnode/dlnode/job"

// Name returns the name of the job, or "" if the search file sets none.
func (s *Search) Name() string {
	if name := s.space.field("name"); name != nil {
		return name.yaml.Value
	}
	return ""
}

// Changes lists the differences from another search that affect the trials, by field: "5 here, 10 there", where s is "here".
// The number of trials is ignored.
func (s *Search) Changes(other *Search) []string {
	if s.ID() == other.ID() {
		return nil
	}
	return job.Diff(s.summary(), other.summary())
}

// summary returns everything that the trials depend on, as JSON.
func (s *Search) summary() []byte {
	limits := make([]string, len(s.constraints))
	for i, c := range s.constraints {
		limits[i] = c.text
	}
	out := map[string]any{"tune": map[string]any{
		"objective": s.Objective.Name, "maximize": s.Objective.Maximize, "method": s.Method, "stop": s.Stop, "lag": s.Lag, "seed": s.Seed,
		"constraints": limits,
	}}
	for i, item := range s.space.items {
		out[s.space.keys[i].Value] = item.plain(s)
	}
	for i := range s.Params {
		if p := &s.Params[i]; p.counts { // it appears in no value of the job
			out[p.Name] = p.ends()
		}
	}
	for name, x := range s.defaults() {
		out["the default of "+name] = s.param(name).Text(x)
	}
	for _, name := range []string{"checkpoint", "min_nodes"} { // they do not affect results
		delete(out, name)
	}
	return encode(out)
}

// plain converts a value of the search file for JSON encoding.
func (n *node) plain(s *Search) any {
	items := make([]any, len(n.items))
	for i, item := range n.items {
		items[i] = item.plain(s)
	}
	switch {
	case n.param != "" && n.items != nil:
		return map[string]any{"name": n.param, "choice": items}
	case n.param != "":
		return s.param(n.param).ends()
	case n.keys != nil:
		out := map[string]any{}
		for i, item := range items {
			out[n.keys[i].Value] = item
		}
		return out
	case n.items != nil:
		return items
	}
	return n.yaml.Value
}

// ends converts a numeric range for JSON encoding.
func (p *Param) ends() map[string]any {
	return map[string]any{"name": p.Name, "min": p.text(p.Min), "max": p.text(p.Max), "step": p.Step, "log": p.Log}
}
