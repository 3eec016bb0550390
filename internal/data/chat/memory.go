package chat

import (
	"math"
	"regexp"
	"strconv"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// The memory of a template is bounded without measuring the heap, so that the outcome is the same on every machine. Each value that it
// builds is limited, and so is the sum of all of them, whether they are still in use or not. An operation allocates at most a small
// multiple of its operands, except for those that call [budget.checkProduct] or [budget.prepay] first.
const (
	valueBytes  = 1 << 20 // the limit of a value is this plus chatCopies times the size of the chat
	chatCopies  = 8
	totalValues = 32 // the limit of the sum, in values of the largest size
	textCost    = 8  // of each byte of output, which a macro or a set block turns into a value
	nodeBytes   = 16 // of a value.Value
)

// budget is what remains for one rendering. Its methods panic with ErrLimit, since MiniJinja's formatter cannot return an error.
type budget struct{ largest, left int }

func newBudget(chat value.Value) budget {
	largest := valueBytes + chatCopies*size(chat, math.MaxInt32/totalValues/chatCopies/2)
	return budget{largest, totalValues * largest}
}

func (b *budget) spend(bytes int) {
	if b.left -= bytes; b.left < 0 {
		panic(ErrLimit)
	}
}

// charge accounts for a value that was built.
func (b *budget) charge(v value.Value) {
	n := size(v, b.largest)
	b.spend(n)
	if n > b.largest {
		panic(ErrLimit)
	}
}

// checkProduct precedes an operation that repeats parts of v or of args, as often as a number among them says or v has parts.
func (b *budget) checkProduct(v value.Value, args []value.Value) {
	weight := func(v value.Value) float64 {
		if n, ok := v.AsFloat(); ok {
			return math.Abs(n)
		}
		return float64(size(v, b.largest))
	}
	for _, arg := range args {
		if (v.Kind() != value.KindNumber || arg.Kind() != value.KindNumber) && weight(v)*weight(arg) > float64(b.left) {
			panic(ErrLimit)
		}
	}
}

// conversion matches a conversion of the filter format, up to its width and precision.
var conversion = regexp.MustCompile(`%%|%(?:\([^)]*\))?[-+#0 ]*(\d*)\.?(\d*)`)

// prepay accounts for what a filter of MiniJinja allocates beyond a small multiple of v.
func (b *budget) prepay(filter string, v value.Value, args []value.Value) {
	all := value.FromSlice(args)
	b.charge(all)
	switch filter {
	case "join", "replace", "indent":
		b.checkProduct(v, args)
	case "batch", "slice": // the first argument is the length of a list
		b.checkProduct(value.None(), []value.Value{argument(args, 0)})
	case "format":
		for _, m := range conversion.FindAllStringSubmatch(v.String(), -1) {
			b.charge(all) // each conversion may print the same key
			for _, digits := range m[1:] {
				n, _ := strconv.ParseInt(digits, 10, 32) // 0 without digits, and the maximum for too many
				b.spend(int(n))
			}
		}
	case "pprint":
		b.prepayIndentation(v, 0)
	}
}

// prepayIndentation accounts for pprint, which indents each item by four spaces per level, and copies it at each level.
func (b *budget) prepayIndentation(v value.Value, depth int) {
	b.spend(4 * depth * depth)
	items, _ := v.AsSlice()
	for _, item := range items {
		b.prepayIndentation(item, depth+1)
	}
	m, _ := v.AsMap()
	for _, item := range m {
		b.prepayIndentation(item, depth+1)
	}
}

// size returns the bytes of a value, in which a shared part counts each time that it occurs. It stops counting above limit.
func size(v value.Value, limit int) int {
	if text, ok := v.AsString(); ok {
		return nodeBytes + len(text)
	}
	n := nodeBytes
	if m, ok := v.AsMap(); ok {
		for key, item := range m {
			if n += nodeBytes + len(key) + size(item, limit-n); n > limit {
				return limit + 1
			}
		}
		return n
	}
	for _, item := range v.Iter() {
		if n += size(item, limit-n); n > limit {
			return limit + 1
		}
	}
	return n
}

// namespace is the only mutable value. Unlike that of MiniJinja it is opaque to comparisons and to output, so values have no cycles.
type namespace struct{ of map[string]value.Value }

func (n *namespace) GetAttr(name string) value.Value    { return value.FromMap(n.of).GetAttr(name) }
func (n *namespace) SetAttr(name string, v value.Value) { n.of[name] = v }
func (n *namespace) String() string                     { return "<Namespace>" }
