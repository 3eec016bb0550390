package chat

import (
	"cmp"
	"fmt"
	"regexp"
	"slices"
	"strings"
	"unicode"

	minijinja "github.com/mitsuhiko/minijinja/minijinja-go/v2"
	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// Templates are written for Python's Jinja, where strings and dictionaries have methods. MiniJinja calls methods only on objects, so
// fromPython rewrites text.strip() as python(text).strip().

const stringLiteral = `"(?:\\.|[^"\\])*"|'(?:\\.|[^'\\])*'`

var (
	tags       = regexp.MustCompile(`(?s)\{#.*?#\}|\{\{(?:` + stringLiteral + `|.)*?\}\}|\{%(?:` + stringLiteral + `|.)*?%\}`)
	lexemes    = regexp.MustCompile(`(?s)` + stringLiteral + `|\.\w+\(?|\w+|\s+|.`)
	generation = regexp.MustCompile(`^(\{%[-+]?\s*)(end)?generation\b`)
	forLoop    = regexp.MustCompile(`(?s)^(\{%[-+]?\s*for\b.*?)([-+]?%\})$`)
	keywords   = []string{"and", "or", "not", "in", "if", "elif", "else"}
)

// fromPython rewrites a template for MiniJinja. Line numbers stay the same.
func fromPython(source string) string {
	return tags.ReplaceAllStringFunc(strings.ReplaceAll(source, "\r\n", "\n"), func(tag string) string {
		if m := generation.FindStringSubmatch(tag); m != nil { // marks the answers, which Encode finds without it
			return m[1] + map[string]string{"": "if true", "end": "endif"}[m[2]] + tag[len(m[0]):]
		}
		if m := forLoop.FindStringSubmatch(tag); m != nil { // MiniJinja counts no operation for an iteration, and ignores the context
			return wrapReceivers(m[1]) + "%}{% if check_time() %}{% endif " + m[2]
		}
		return wrapReceivers(tag)
	})
}

// wrapReceivers wraps the receiver of each method call of a tag in a call of python.
func wrapReceivers(tag string) string {
	out := lexemes.FindAllString(tag, -1)
	starts := []int{0} // for each open bracket, the lexeme with which the current operand starts
	follows := false   // the last lexeme ends an operand
	for i, l := range out {
		start, c := &starts[len(starts)-1], rune(l[0])
		switch {
		case c == '.' && strings.HasSuffix(l, "("):
			out[*start], out[i] = "python("+out[*start], ")"+l
		case c == '.', unicode.IsSpace(c):
			continue
		case strings.ContainsRune(")]}", c):
			starts = starts[:max(1, len(starts)-1)]
		case !follows || c != '(' && c != '[':
			*start = i
		}
		if strings.ContainsRune("([{", rune(l[len(l)-1])) {
			starts = append(starts, i)
		}
		follows = strings.ContainsRune(`)]}"'_`, c) || unicode.IsLetter(c) && !slices.Contains(keywords, l)
	}
	return strings.Join(out, "")
}

// addPython adds the function python, and replaces the filters that differ from Python's.
func addPython(env *minijinja.Environment) {
	env.AddFunction("python", func(_ *minijinja.State, args []value.Value, _ map[string]value.Value) (value.Value, error) {
		if _, isObject := argument(args, 0).AsObject(); isObject { // such as loop, which has its own methods
			return args[0], nil
		}
		return value.FromObject(receiver{argument(args, 0)}), nil
	})
	env.AddFilter("trim", func(_ minijinja.FilterState, v value.Value, args []value.Value, _ map[string]value.Value) (value.Value, error) {
		return stringMethod(v.String(), "strip", args)
	})
	env.AddFilter("items", func(s minijinja.FilterState, v value.Value, _ []value.Value, _ map[string]value.Value) (value.Value, error) {
		m, _ := v.AsMap()
		return dictMethod(orderOf(s), m, "items", nil)
	})
}

// receiver is a value with the methods of Python that templates use.
type receiver struct{ of value.Value }

func (r receiver) GetAttr(string) value.Value { return value.Undefined() }

func (r receiver) CallMethod(s value.State, name string, args []value.Value, keywords map[string]value.Value) (value.Value, error) {
	if text, ok := r.of.AsString(); ok && len(keywords) == 0 {
		return stringMethod(text, name, args)
	}
	if m, ok := r.of.AsMap(); ok && len(keywords) == 0 {
		return dictMethod(orderOf(s), m, name, args)
	}
	return value.Undefined(), fmt.Errorf("the method %s of a value of type %s is not supported", name, r.of.Kind())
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
	lists := map[string][]value.Value{"keys": {}, "values": {}, "items": {}} // MiniJinja cannot iterate over nil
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
