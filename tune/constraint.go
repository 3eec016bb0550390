package tune

import (
	"errors"
	"fmt"
	"go/ast"
	"go/parser"
	"go/token"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/format/field"
)

// A constraint is a Go expression over numbers, strings and parameter names, with + − * /, comparisons, && and ||. The name
// `parameters` stands for the number of model weights.

// weights is the name of the number of the model's weights.
const weights = "parameters"

// constraint is a condition that the values of every trial must satisfy.
type constraint struct {
	text string
	expr ast.Expr
	size bool // it refers to the number of weights
}

// constrain parses the constraints.
func (s *Search) constrain(texts []string) error {
	var errs []error
	for i, text := range texts {
		name := fmt.Sprintf("constraints[%d]", i)
		expr, err := parser.ParseExpr(strings.ReplaceAll(text, "'", `"`))
		if err != nil {
			errs = append(errs, field.Check(false, name, text, `a comparison such as "parameters <= 1e6", or several joined by && and ||; %v`, err))
			continue
		}
		c := constraint{text: text, expr: expr}
		ast.Inspect(expr, func(n ast.Node) bool {
			id, ok := n.(*ast.Ident)
			c.size = c.size || ok && id.Name == weights
			return true
		})
		// Evaluate with all parameters present, to check every name and every operation.
		all := Values{}
		for j := range s.Params {
			all[s.Params[j].Name] = s.Params[j].Max
		}
		if v, err := s.eval(expr, all, 1); err != nil {
			errs = append(errs, field.Check(false, name, text, "%v", err))
		} else if _, ok := v.(bool); !ok {
			errs = append(errs, field.Check(false, name, text, `a comparison such as "parameters <= 1e6"`))
		}
		errs = append(errs, s.checkChoices(name, expr))
		s.constraints = append(s.constraints, c)
	}
	return errors.Join(errs...)
}

// checkChoices returns an error if a parameter is compared with a string that is not one of its choices.
func (s *Search) checkChoices(name string, expr ast.Expr) (err error) {
	ast.Inspect(expr, func(n ast.Node) bool {
		e, ok := n.(*ast.BinaryExpr)
		if !ok || e.Op != token.EQL && e.Op != token.NEQ {
			return true
		}
		for _, side := range [][2]ast.Expr{{e.X, e.Y}, {e.Y, e.X}} {
			p := s.find(nameOf(side[0]))
			if text, ok := side[1].(*ast.BasicLit); ok && text.Kind == token.STRING && p != nil && p.Kind == Choice {
				if word, bad := strconv.Unquote(text.Value); bad == nil && !slices.Contains(p.Choices, word) {
					err = errors.Join(err, field.Check(false, name, word, "a choice of %s: %s", p.Name, field.Options(word, p.Choices)))
				}
			}
		}
		return true
	})
	return err
}

// meets returns an error for the first violated constraint. Constraints on the number of weights are skipped if size is 0.
func (s *Search) meets(v Values, size int) error {
	for _, c := range s.constraints {
		if c.size != (size > 0) {
			continue
		}
		ok, err := s.eval(c.expr, v, float64(size))
		if errors.Is(err, errAbsent) { // it refers to a layer that this trial does not have
			continue
		}
		if ok != true {
			if c.size {
				return fmt.Errorf("%s: tune.constraints: %s is not met by a model of %d parameters", s.File, c.text, size)
			}
			return fmt.Errorf("%s: tune.constraints: %s is not met", s.File, c.text)
		}
	}
	return nil
}

var errAbsent = errors.New("the trial has no such parameter")

// eval returns a float64, a string or a bool.
func (s *Search) eval(e ast.Expr, v Values, size float64) (any, error) {
	switch e := e.(type) {
	case *ast.ParenExpr:
		return s.eval(e.X, v, size)
	case *ast.BasicLit:
		if e.Kind == token.STRING {
			return strconv.Unquote(e.Value)
		}
		return strconv.ParseFloat(e.Value, 64)
	case *ast.UnaryExpr:
		x, err := s.eval(e.X, v, size)
		if number, ok := x.(float64); ok && e.Op == token.SUB {
			return -number, err
		}
		return nil, errors.Join(err, fmt.Errorf("an expression without unary %s", e.Op))
	case *ast.BinaryExpr:
		a, errA := s.eval(e.X, v, size)
		b, errB := s.eval(e.Y, v, size)
		if err := errors.Join(errA, errB); err != nil {
			return nil, err
		}
		return operate(e.Op, a, b)
	}
	name := nameOf(e)
	if name == weights {
		return size, nil
	}
	p := s.find(name)
	if p == nil {
		return nil, fmt.Errorf("a number, %s or the name of a range: %s", weights, field.Options(name, s.names()))
	}
	x, ok := v[p.Name]
	if !ok {
		return nil, errAbsent
	}
	if p.Kind != Choice {
		return x, nil
	}
	if number, err := strconv.ParseFloat(p.Text(x), 64); err == nil {
		return number, nil
	}
	return p.Text(x), nil
}

func (s *Search) names() []string {
	out := make([]string, len(s.Params))
	for i := range s.Params {
		out[i] = s.Params[i].Name
	}
	return out
}

// nameOf returns the source text of a field path such as model[1].dense.units, or "" for any other expression.
func nameOf(e ast.Expr) string {
	switch e := e.(type) {
	case *ast.Ident:
		return e.Name
	case *ast.SelectorExpr:
		return nameOf(e.X) + "." + e.Sel.Name
	case *ast.IndexExpr:
		if i, ok := e.Index.(*ast.BasicLit); ok {
			return nameOf(e.X) + "[" + i.Value + "]"
		}
	}
	return ""
}

// operate computes a op b.
func operate(op token.Token, a, b any) (any, error) {
	switch a := a.(type) {
	case bool:
		if b, ok := b.(bool); ok && op == token.LAND {
			return a && b, nil
		} else if ok && op == token.LOR {
			return a || b, nil
		}
	case string:
		if b, ok := b.(string); ok && op == token.EQL {
			return a == b, nil
		} else if ok && op == token.NEQ {
			return a != b, nil
		}
	case float64:
		if b, ok := b.(float64); ok {
			return arithmetic(op, a, b)
		}
	}
	return nil, fmt.Errorf("numeric operands for %s", op)
}

func arithmetic(op token.Token, a, b float64) (any, error) {
	switch op {
	case token.ADD:
		return a + b, nil
	case token.SUB:
		return a - b, nil
	case token.MUL:
		return float64(a * b), nil
	case token.QUO:
		return a / b, nil
	case token.LSS:
		return a < b, nil
	case token.LEQ:
		return a <= b, nil
	case token.GTR:
		return a > b, nil
	case token.GEQ:
		return a >= b, nil
	case token.EQL:
		return a == b, nil
	case token.NEQ:
		return a != b, nil
	}
	return nil, fmt.Errorf("an expression without the operator %s", op)
}
