package tune

import (
	"fmt"
	"slices"
	"strconv"

	"go.yaml.in/yaml/v3"

	"github.com/dlnode/dlnode/internal/format/field"
)

// setDefault reads the default of a range.
func (r *reader) setDefault(at place, p *Param, n *yaml.Node) {
	text := summary(n, false)
	x, ok := p.parse(text)
	switch {
	case !ok && p.Kind == Choice:
		r.fail(n, at.path+".default", "%s is not one of the choices (want %s)", text, field.Options(text, p.Choices))
	case !ok:
		r.fail(n, at.path+".default", "%s is not a value of the range from %v to %v", text, p.Min, p.Max)
	case p.initial != nil && *p.initial != x:
		r.fail(n, at.path+".default", "another range named %s has the default %s", p.Name, p.Text(*p.initial))
	default:
		p.initial = &x
		if !whole(x) { // as with a fractional bound
			p.Kind = Real
		}
	}
}

// parse is the inverse of [Param.Text]. It reports whether the parameter can have the value.
func (p *Param) parse(text string) (float64, bool) {
	x, err := strconv.ParseFloat(text, 64)
	if p.Kind != Choice {
		return x, err == nil && x >= p.Min && x <= p.Max && (p.Step == 0 || p.value(p.unit(x)) == x)
	}
	i := slices.IndexFunc(p.Choices, func(choice string) bool {
		y, choiceErr := strconv.ParseFloat(choice, 64)
		return choice == text || err == nil && choiceErr == nil && x == y
	})
	return float64(i), i >= 0
}

// defaults returns the values of the first trial, or nil if no range has a default. A range without a default contributes its centre.
func (s *Search) defaults() Values {
	if !slices.ContainsFunc(s.Params, func(p Param) bool { return p.initial != nil }) {
		return nil
	}
	return s.assign(func(_ int, p *Param) float64 {
		if p.initial == nil {
			return p.value(0.5)
		}
		return *p.initial
	})
}

// checkDefaults returns an error if the first trial can't have the defaults.
func (s *Search) checkDefaults() error {
	if v := s.defaults(); v != nil {
		if err := s.Allows(v); err != nil {
			return fmt.Errorf("%w\n%s: this is the first trial, which has the defaults of the ranges", err, s.File)
		}
	}
	return nil
}
