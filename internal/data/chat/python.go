package chat

import (
	"cmp"
	"errors"
	"fmt"
	"html"
	"maps"
	"slices"
	"strings"
	"unicode"

	minijinja "github.com/mitsuhiko/minijinja/minijinja-go/v2"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/filters"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// This file gives the values of a template the behavior that they have in Python.

type keywords = map[string]value.Value

// filterTable holds filters by name.
type filterTable = map[string]filters.FilterFunc

// addPython adds the filter py (see [rewrite]), and replaces what differs from Jinja or can take any amount of memory.
func addPython(env *minijinja.Environment) {
	add := func(operand func(*rendering, value.Value) value.Value, table filterTable) {
		for name, f := range table {
			env.AddFilter(name, func(s filters.State, v value.Value, args []value.Value, named keywords) (value.Value, error) {
				r := renderingOf(s)
				r.prepay(name, v, slices.AppendSeq(slices.Clip(args), maps.Values(named)))
				v, err := f(s, operand(r, v), args, named)
				return r.built(v), err
			})
		}
	}
	add((*rendering).text, filterTable{
		"string": filters.FilterString, "safe": filters.FilterSafe, "upper": filters.FilterUpper, "lower": filters.FilterLower,
		"replace": filters.FilterReplace, "indent": filters.FilterIndent, "trim": trim,
	})
	add((*rendering).ordered, filterTable{
		"list": filters.FilterList, "first": filters.FilterFirst, "last": filters.FilterLast, "reverse": filters.FilterReverse,
		"map": filters.FilterMap, "select": filters.FilterSelect, "reject": filters.FilterReject, "join": join,
		"batch": filters.FilterBatch, "slice": filters.FilterSlice,
	})
	add(func(_ *rendering, v value.Value) value.Value { return v }, filterTable{
		"chain": filters.FilterChain, "format": filters.FilterFormat, "pprint": filters.FilterPprint, "zip": filters.FilterZip, "tojson": toJSON, "items": items,
	})
	env.AddFilter("py", func(s filters.State, v value.Value, args []value.Value, named keywords) (value.Value, error) {
		if len(named) > 0 {
			return v, errors.New("methods do not support keyword arguments")
		}
		v, err := renderingOf(s).apply(args[0].String(), v, args[1:])
		return v, cmp.Or(err, s.Context().Err())
	})
	for _, name := range []string{"debug", "lipsum"} {
		unsupported := fmt.Errorf("%s is not supported", name)
		env.AddFunction(name, func(*minijinja.State, []value.Value, keywords) (value.Value, error) { return value.None(), unsupported })
	}
	env.AddFunction("namespace", func(s *minijinja.State, args []value.Value, named keywords) (value.Value, error) {
		given, _ := argument(args, 0).AsMap()
		maps.Insert(named, maps.All(given))
		renderingOf(s).spend(2 * nodeBytes * len(named))
		return value.FromObject(&namespace{named}), nil
	})
	for name, approximate := range map[string]func(value.Value) bool{
		"iterable": func(v value.Value) bool { return v.Iter() != nil },
		"sequence": func(v value.Value) bool { return v.Kind() == value.KindSeq },
	} {
		env.AddTest(name, func(s filters.State, v value.Value, _ []value.Value) (bool, error) {
			if renderingOf(s).approximate {
				return approximate(v), nil
			}
			return slices.Contains([]value.ValueKind{value.KindUndefined, value.KindString, value.KindSeq, value.KindMap}, v.Kind()), nil
		})
	}
	env.SetFormatter(func(s *minijinja.State, v value.Value, escape func(string) string) string {
		r := renderingOf(s)
		text := r.str(v)
		escaped := escape(text)
		if r.approximate { // only the filter escape changes the text
			text = escaped
		} else if escaped != text {
			text = html.EscapeString(text)
		}
		r.spend(textCost * len(text))
		return text
	})
}

func trim(_ filters.State, v value.Value, args []value.Value, _ keywords) (value.Value, error) {
	return stringMethod(v.String(), "strip", args)
}

func items(s filters.State, v value.Value, _ []value.Value, _ keywords) (value.Value, error) {
	m, _ := v.AsMap()
	return dictMethod(renderingOf(s).order, m, "items", nil)
}

func join(s filters.State, v value.Value, args []value.Value, named keywords) (value.Value, error) {
	list, ok := v.AsSlice()
	list = slices.Clone(list)
	if ok && len(named) == 0 {
		for i, item := range list {
			list[i] = renderingOf(s).text(item)
		}
		v = value.FromSlice(list)
	}
	return filters.FilterJoin(s, v, args, named)
}

// apply performs an operation of a rewritten template. The name of a method starts with a dot.
func (r *rendering) apply(op string, v value.Value, args []value.Value) (result value.Value, err error) {
	if op == "*" || op == ".replace" {
		r.checkProduct(v, args)
	}
	text, isText := v.AsString()
	m, isMap := v.AsMap()
	switch {
	case op == "spend":
		n, _ := v.AsInt()
		r.spend(textCost * int(min(max(n, 0), maxSource)))
		return v, nil
	case op == "each": // a list is not copied, so its items are not charged
		n, _ := v.Len()
		r.spend(nodeBytes * n)
		if isText && text == "" && !r.approximate {
			return value.Undefined(), nil
		}
		return r.ordered(v), nil
	case op == "check":
		result = v
	case op == "+":
		result, err = v.Add(args[0])
	case op == "*":
		result, err = v.Mul(args[0])
	case op == "%":
		if result, err = v.Rem(args[0]); err == nil && !r.approximate && result.IsTrue() && isNegative(result) != isNegative(args[0]) {
			result, err = result.Add(args[0]) // Python's remainder has the sign of the divisor
		}
	case op == "~":
		result = value.FromString(r.str(v) + r.str(args[0]))
	case op == "dict" && r.approximate:
		result = keyOrder{}.dict(v.Iter())
	case op == "dict":
		result = r.order.dict(v.Iter())
	case isText:
		result, err = stringMethod(text, op[1:], args)
	case isMap:
		result, err = dictMethod(r.order, m, op[1:], args)
	default:
		err = fmt.Errorf("the method %s of a value of type %s is not supported", op[1:], v.Kind())
	}
	return r.built(result), err
}

func isNegative(v value.Value) bool { f, _ := v.AsFloat(); return f < 0 }

// built charges a new value. It converts an iterator to a list, and a nil list, over which MiniJinja cannot loop, to an empty one.
func (r *rendering) built(v value.Value) value.Value {
	r.charge(v)
	if kind := v.Kind(); !r.approximate && (kind == value.KindIterable || kind == value.KindSeq && v.Iter() == nil) {
		return value.FromSlice(append([]value.Value{}, v.Iter()...))
	}
	return v
}

// ordered returns the keys of a dictionary in Python's order, and any other value as it is.
func (r *rendering) ordered(v value.Value) value.Value {
	if m, ok := v.AsMap(); ok && !r.approximate {
		v, _ = dictMethod(r.order, m, "keys", nil) // the method exists
	}
	return v
}

// str is Python's str.
func (r *rendering) str(v value.Value) string {
	if r.approximate || v.Kind() == value.KindString || v.IsUndefined() {
		return v.String()
	}
	return r.order.encode(v, pythonScalar)
}

// text is str for a value.
func (r *rendering) text(v value.Value) value.Value {
	if r.approximate || v.Kind() == value.KindString {
		return v
	}
	return value.FromString(r.str(v))
}

func stringMethod(s, name string, args []value.Value) (value.Value, error) {
	first, given := argument(args, 0).AsString()
	stripped := func(r rune) bool {
		return given && strings.ContainsRune(first, r) || !given && (unicode.IsSpace(r) || r >= 0x1c && r <= 0x1f)
	}
	var result any
	switch n := len(args); {
	case name == "strip":
		result = strings.TrimFunc(s, stripped)
	case name == "lstrip":
		result = strings.TrimLeftFunc(s, stripped)
	case name == "rstrip":
		result = strings.TrimRightFunc(s, stripped)
	case name == "lower":
		result = strings.ToLower(s)
	case name == "upper":
		result = strings.ToUpper(s)
	case name == "startswith" && given && n == 1:
		result = strings.HasPrefix(s, first)
	case name == "endswith" && given && n == 1:
		result = strings.HasSuffix(s, first)
	case name == "replace" && given && n == 2:
		result = strings.ReplaceAll(s, first, args[1].String())
	case name == "split" && n == 0:
		result = strings.FieldsFunc(s, stripped)
	case name == "split" && given && n == 1:
		result = strings.Split(s, first)
	case name == "split" && given && n == 2:
		most, _ := args[1].AsInt()
		result = strings.SplitN(s, first, cmp.Or(int(most)+1, -1))
	default:
		return value.Undefined(), fmt.Errorf("the string method %s is not supported with %d arguments", name, n)
	}
	return value.FromAny(result), nil
}

func dictMethod(order keyOrder, m map[string]value.Value, name string, args []value.Value) (value.Value, error) {
	if name == "get" {
		if v, ok := m[argument(args, 0).String()]; ok {
			return v, nil
		}
		return argument(args, 1), nil
	}
	lists := map[string][]value.Value{"keys": {}, "values": {}, "items": {}}
	for _, k := range order.keys(m) {
		key := value.FromString(k)
		lists["keys"], lists["values"] = append(lists["keys"], key), append(lists["values"], m[k])
		lists["items"] = append(lists["items"], value.FromSlice([]value.Value{key, m[k]}))
	}
	if list, ok := lists[name]; ok {
		return value.FromSlice(list), nil
	}
	return value.Undefined(), fmt.Errorf("the dictionary method %s is not supported", name)
}
