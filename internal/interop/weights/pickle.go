package weights

import (
	"bytes"
	"cmp"
	"encoding/binary"
	"errors"
	"fmt"
	"math"
	"math/bits"
	"slices"
)

// A pickle is a program for a stack machine that builds a Python object. Python's unpickler calls whatever functions the pickle names.
// This one calls none: it implements only the opcodes that PyTorch writes, and builds its own values for the known globals; see
// [pickle.call].

// The values of a pickle are nil, bool, int64, float64, string, tuple, *list, *dict, and:
type (
	tuple []any
	list  struct{ items []any }
	dict  struct{ keys, values []any }

	global  string   // a qualified Python name, such as "collections.OrderedDict"
	ignored struct{} // an object that holds no tensors
	mark    struct{} // starts the items of a tuple, list or dict
)

// pickle is the state of the stack machine. An operation that fails records its error and returns a zero value, and the machine stops
// after that opcode.
type pickle struct {
	code []byte
	at   int   // offset of the next opcode
	made int   // number of values created
	err  error // the first error

	stack []any
	memo  map[uint32]any

	// call returns the result of a function call, and persistent the object with a persistent ID.
	call       func(function global, args tuple) (any, error)
	persistent func(id any) (any, error)
}

const (
	maxPickle = 16 << 20 // bytes; a tensor needs about 150
	maxValues = 1 << 19  // values created; a tensor needs about 25
)

// run executes the next pickle in the code and returns its object.
func (p *pickle) run() (any, error) {
	p.stack, p.memo = nil, map[uint32]any{}
	for {
		begin := p.at
		op := byte(p.number(1))
		if p.err != nil || op == '.' { // STOP
			object := p.pop()
			return object, p.err
		}
		p.step(op)
		if p.err != nil {
			return nil, fmt.Errorf("pickle, byte %d: %w", begin, p.err)
		}
	}
}

// fail records an error, unless there already is one.
func (p *pickle) fail(err error) { p.err = cmp.Or(p.err, err) }

// corrupt records that the code is invalid.
func (p *pickle) corrupt(why string) { p.fail(errors.New("corrupt pickle: " + why)) }

// take returns the next n bytes of the code.
func (p *pickle) take(n int) []byte {
	if n < 0 || n > len(p.code)-p.at {
		p.fail(errors.New("unexpected end of pickle"))
		return nil
	}
	p.at += n
	return p.code[p.at-n : p.at]
}

// number reads a little-endian unsigned integer of n bytes.
func (p *pickle) number(n int) uint64 {
	var word [8]byte
	copy(word[:], p.take(n))
	return binary.LittleEndian.Uint64(word[:])
}

// text reads a string with a length prefix of n bytes.
func (p *pickle) text(n int) string { return string(p.take(int(min(p.number(n), maxPickle+1)))) }

// line reads a newline-terminated string.
func (p *pickle) line() string {
	line := p.take(bytes.IndexByte(p.code[p.at:], '\n'))
	p.take(1)
	return string(line)
}

func (p *pickle) push(v any) {
	if p.made++; p.made > maxValues {
		p.fail(fmt.Errorf("the pickle has more than %d values", maxValues))
	}
	p.stack = append(p.stack, v)
}

func (p *pickle) pop() any { return p.popN(1)[0] }

// popTo returns the items since the last mark.
func (p *pickle) popTo() []any {
	for i, v := range slices.Backward(p.stack) {
		if _, ok := v.(mark); ok {
			return p.popN(len(p.stack) - i)[1:]
		}
	}
	p.corrupt("missing MARK")
	return nil
}

// popN returns the last n items.
func (p *pickle) popN(n int) []any {
	if n > len(p.stack) {
		p.corrupt("stack underflow")
		return make([]any, n)
	}
	items := slices.Clone(p.stack[len(p.stack)-n:])
	p.stack = p.stack[:len(p.stack)-n]
	return items
}

// step executes an opcode. The names are those of Python's pickletools.
func (p *pickle) step(op byte) {
	switch op {
	case 0x80: // PROTO
		p.take(1)
	case 0x95: // FRAME
		p.take(8)
	case '0', 'b': // POP, and BUILD: it sets attributes, which hold no tensors
		p.pop()
	case 'a': // APPEND
		p.fill(op, p.popN(1))
	case 's': // SETITEM
		p.fill(op, p.popN(2))
	case 'e', 'u': // APPENDS, SETITEMS
		p.fill(op, p.popTo())
	case 'q': // BINPUT
		p.memoize(p.number(1))
	case 'r': // LONG_BINPUT
		p.memoize(p.number(4))
	case 0x94: // MEMOIZE
		p.memoize(uint64(len(p.memo)))
	default:
		p.push(p.value(op))
	}
}

// value returns the value that an opcode pushes.
func (p *pickle) value(op byte) any {
	switch op {
	case '(':
		return mark{}
	case 'N':
		return nil
	case 0x88, 0x89: // NEWTRUE, NEWFALSE
		return op == 0x88
	case ')':
		return tuple{}
	case ']':
		return &list{}
	case '}':
		return &dict{}
	case 't': // TUPLE
		return tuple(p.popTo())
	case 0x85, 0x86, 0x87: // TUPLE1 to TUPLE3
		return tuple(p.popN(int(op - 0x84)))
	case 'h': // BINGET
		return p.memoized(p.number(1))
	case 'j': // LONG_BINGET
		return p.memoized(p.number(4))
	case 'c': // GLOBAL
		return global(p.line() + "." + p.line())
	case 0x93: // STACK_GLOBAL
		return p.stackGlobal()
	case 'R', 0x81: // REDUCE, NEWOBJ
		return p.reduce()
	case 'Q': // BINPERSID
		v, err := p.persistent(p.pop())
		p.fail(err)
		return v
	case 'J': // BININT
		return int64(int32(p.number(4)))
	case 'K', 'M': // BININT1, BININT2
		return int64(p.number(1 + int(op-'K')/2))
	case 0x8a: // LONG1
		return long(p.take(int(p.number(1))))
	case 'G': // BINFLOAT, which is big-endian
		return math.Float64frombits(bits.ReverseBytes64(p.number(8)))
	case 'U', 0x8c, 'C': // SHORT_BINSTRING, SHORT_BINUNICODE, SHORT_BINBYTES
		return p.text(1)
	case 'T', 'X', 'B': // BINSTRING, BINUNICODE, BINBYTES
		return p.text(4)
	}
	p.fail(fmt.Errorf("unsupported opcode %q, which PyTorch does not write", op))
	return nil
}

// long decodes an integer of any length. One of more than 8 bytes is ignored.
func long(b []byte) any {
	if len(b) > 8 {
		return ignored{}
	}
	word := uint64(0)
	if len(b) > 0 && b[len(b)-1]>>7 == 1 {
		word = math.MaxUint64
	}
	for i, c := range b {
		word = word&^(255<<(8*i)) | uint64(c)<<(8*i)
	}
	return int64(word)
}

// fill adds items to the list or dict that was below them.
func (p *pickle) fill(op byte, items []any) {
	if p.err != nil || len(p.stack) == 0 {
		p.err = errors.Join(p.err, errors.New("corrupt pickle: no container for the items"))
		return
	}
	switch into := p.stack[len(p.stack)-1].(type) {
	case *list:
		if op == 'a' || op == 'e' {
			into.items = append(into.items, items...)
			return
		}
	case *dict:
		if (op == 's' || op == 'u') && len(items)%2 == 0 {
			for i := 0; i < len(items); i += 2 {
				into.keys, into.values = append(into.keys, items[i]), append(into.values, items[i+1])
			}
			return
		}
	case ignored:
		return
	}
	p.corrupt("items added to a value that is not a container")
}

// memoize stores the top of the stack in the memo.
func (p *pickle) memoize(at uint64) {
	top := p.pop()
	p.stack, p.memo[uint32(at)] = append(p.stack, top), top
}

func (p *pickle) memoized(at uint64) any {
	v, ok := p.memo[uint32(at)]
	if !ok {
		p.corrupt("reference to a missing memo entry")
	}
	return v
}

// stackGlobal returns the global whose module and name are on the stack.
func (p *pickle) stackGlobal() global {
	names := p.popN(2)
	module, isText := names[0].(string)
	name, isToo := names[1].(string)
	if !isText || !isToo {
		p.corrupt("the name of a global is not a string")
	}
	return global(module + "." + name)
}

// reduce returns the result of a call whose function and arguments are on the stack.
func (p *pickle) reduce() any {
	both := p.popN(2)
	function, isName := both[0].(global)
	args, isTuple := both[1].(tuple)
	if !isName || !isTuple {
		p.corrupt("call of a value that is not a function")
		return nil
	}
	v, err := p.call(function, args)
	p.fail(err)
	return v
}
