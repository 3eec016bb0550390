package chat

import (
	"math"

	"github.com/mitsuhiko/minijinja/minijinja-go/v2/value"
)

// The memory of a template is bounded without measuring the heap, so that the outcome is the same on every machine. Each value that it
// builds is limited, and so is the sum of all of them, whether they are still in use or not. An operation allocates at most a small
// multiple of its operands, except for those that call [budget.checkProduct] first.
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
	if b.spend(n); n > b.largest {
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
