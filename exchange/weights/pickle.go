package weights

import (
	"encoding/binary"
	"errors"
	"fmt"
	"math"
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

// pickle is the state of the stack machine.
type pickle struct {
	code []byte
	at   int // offset of the next opcode
	made int // number of values created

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
func (p *pickle) run() (object any, err error) {
	p.stack, p.memo = nil, map[uint32]any{}
	for {
		begin := p.at
		op, err := p.take(1)
		if err != nil {
			return nil, err
		}
		if op[0] == '.' {
			return p.pop()
		}
		if err := p.step(op[0]); err != nil {
			return nil, fmt.Errorf("pickle, byte %d: %w", begin, err)
		}
	}
}

// take returns the next n bytes of the code.
func (p *pickle) take(n int) ([]byte, error) {
	if n < 0 || n > len(p.code)-p.at {
		return nil, errors.New("unexpected end of pickle")
	}
	b := p.code[p.at : p.at+n]
	p.at += n
	return b, nil
}

// number reads a little-endian unsigned integer of n bytes.
func (p *pickle) number(n int) (uint64, error) {
	b, err := p.take(n)
	var word [8]byte
	copy(word[:], b)
	return binary.LittleEndian.Uint64(word[:]), err
}

// text reads a string with a length prefix of n bytes.
func (p *pickle) text(n int) (string, error) {
	length, err := p.number(n)
	if err != nil {
		return "", err
	}
	b, err := p.take(int(min(length, maxPickle+1)))
	return string(b), err
}

// line reads a newline-terminated string.
func (p *pickle) line() (string, error) {
	for i, c := range p.code[p.at:] {
		if c == '\n' {
			b, err := p.take(i + 1)
			return string(b[:i]), err
		}
	}
	return "", errors.New("unexpected end of pickle")
}

func (p *pickle) push(v any) error {
	if p.made++; p.made > maxValues {
		return fmt.Errorf("the pickle has more than %d values", maxValues)
	}
	p.stack = append(p.stack, v)
	return nil
}

func (p *pickle) pop() (any, error) {
	items, err := p.popN(1)
	if err != nil {
		return nil, err
	}
	return items[0], nil
}

// popTo returns the items since the last mark.
func (p *pickle) popTo() ([]any, error) {
	for i := len(p.stack) - 1; i >= 0; i-- {
		if _, ok := p.stack[i].(mark); ok {
			items := append([]any(nil), p.stack[i+1:]...)
			p.stack = p.stack[:i]
			return items, nil
		}
	}
	return nil, errors.New("corrupt pickle: missing MARK")
}

// popN returns the last n items.
func (p *pickle) popN(n int) ([]any, error) {
	if n > len(p.stack) {
		return nil, errors.New("corrupt pickle: stack underflow")
	}
	items := append([]any(nil), p.stack[len(p.stack)-n:]...)
	p.stack = p.stack[:len(p.stack)-n]
	return items, nil
}

// step executes an opcode. The names are those of Python's pickletools.
func (p *pickle) step(op byte) error {
	switch op {
	case 0x80: // PROTO
		_, err := p.take(1)
		return err
	case 0x95: // FRAME
		_, err := p.take(8)
		return err
	case '0': // POP
		_, err := p.pop()
		return err
	case 'a', 'e', 's', 'u': // APPEND, APPENDS, SETITEM, SETITEMS
		return p.fill(op)
	case 'q', 'r', 0x94: // BINPUT, LONG_BINPUT, MEMOIZE
		return p.memoize(op)
	case 'b': // BUILD: sets attributes, which hold no tensors
		_, err := p.pop()
		return err
	}
	v, err := p.value(op)
	if err != nil {
		return err
	}
	return p.push(v)
}

// value returns the value that an opcode pushes.
func (p *pickle) value(op byte) (any, error) {
	switch op {
	case '(':
		return mark{}, nil
	case 'N':
		return nil, nil
	case 0x88, 0x89: // NEWTRUE, NEWFALSE
		return op == 0x88, nil
	case ')':
		return tuple{}, nil
	case ']':
		return &list{}, nil
	case '}':
		return &dict{}, nil
	case 't': // TUPLE
		items, err := p.popTo()
		return tuple(items), err
	case 0x85, 0x86, 0x87: // TUPLE1 to TUPLE3
		items, err := p.popN(int(op - 0x84))
		return tuple(items), err
	case 'h', 'j': // BINGET, LONG_BINGET
		return p.memoized(op)
	case 'c', 0x93, 'R', 0x81, 'Q': // GLOBAL, STACK_GLOBAL, REDUCE, NEWOBJ, BINPERSID
		return p.object(op)
	}
	return p.scalar(op)
}

// scalar returns a number or a string.
func (p *pickle) scalar(op byte) (any, error) {
	switch op {
	case 'J': // BININT
		n, err := p.number(4)
		return int64(int32(n)), err
	case 'K', 'M': // BININT1, BININT2
		n, err := p.number(1 + int(op-'K')/2)
		return int64(n), err
	case 0x8a: // LONG1
		return p.long()
	case 'G': // BINFLOAT
		b, err := p.take(8)
		if err != nil {
			return nil, err
		}
		return math.Float64frombits(binary.BigEndian.Uint64(b)), nil
	case 'U', 0x8c, 'C': // SHORT_BINSTRING, SHORT_BINUNICODE, SHORT_BINBYTES
		return p.text(1)
	case 'T', 'X', 'B': // BINSTRING, BINUNICODE, BINBYTES
		return p.text(4)
	}
	return nil, fmt.Errorf("unsupported opcode %q, which PyTorch does not write", op)
}

// long reads an integer of any length. One of more than 8 bytes is ignored.
func (p *pickle) long() (any, error) {
	n, err := p.number(1)
	if err != nil {
		return nil, err
	}
	b, err := p.take(int(n))
	if err != nil || n > 8 {
		return ignored{}, err
	}
	word := uint64(0)
	if n > 0 && b[n-1]>>7 == 1 {
		word = math.MaxUint64
	}
	for i, c := range b {
		word = word&^(255<<(8*i)) | uint64(c)<<(8*i)
	}
	return int64(word), nil
}

// fill adds items to the list or dict below them.
func (p *pickle) fill(op byte) (err error) {
	var items []any
	switch op {
	case 'a':
		items, err = p.popN(1)
	case 's':
		items, err = p.popN(2)
	default:
		items, err = p.popTo()
	}
	if err != nil || len(p.stack) == 0 {
		return errors.Join(err, errors.New("corrupt pickle: no container for the items"))
	}
	switch into := p.stack[len(p.stack)-1].(type) {
	case *list:
		if op == 'a' || op == 'e' {
			into.items = append(into.items, items...)
			return nil
		}
	case *dict:
		if (op == 's' || op == 'u') && len(items)%2 == 0 {
			for i := 0; i < len(items); i += 2 {
				into.keys, into.values = append(into.keys, items[i]), append(into.values, items[i+1])
			}
			return nil
		}
	case ignored:
		return nil
	}
	return errors.New("corrupt pickle: items added to a value that is not a container")
}

// memoize stores the top of the stack in the memo.
func (p *pickle) memoize(op byte) error {
	at := uint64(len(p.memo))
	if op != 0x94 {
		var err error
		if at, err = p.number(indexBytes(op == 'r')); err != nil {
			return err
		}
	}
	if len(p.stack) == 0 {
		return errors.New("corrupt pickle: stack underflow")
	}
	p.memo[uint32(at)] = p.stack[len(p.stack)-1]
	return nil
}

// indexBytes returns the size of a memo index.
func indexBytes(long bool) int {
	if long {
		return 4
	}
	return 1
}

func (p *pickle) memoized(op byte) (any, error) {
	at, err := p.number(indexBytes(op == 'j'))
	v, ok := p.memo[uint32(at)]
	if err == nil && !ok {
		err = errors.New("corrupt pickle: reference to a missing memo entry")
	}
	return v, err
}

// object returns a global, a persistent object, or the result of a call with arguments from the stack.
func (p *pickle) object(op byte) (any, error) {
	switch op {
	case 'c':
		module, err := p.line()
		if err != nil {
			return nil, err
		}
		name, err := p.line()
		return global(module + "." + name), err
	case 0x93:
		names, err := p.popN(2)
		if err != nil {
			return nil, err
		}
		module, isText := names[0].(string)
		name, isToo := names[1].(string)
		if !isText || !isToo {
			return nil, errors.New("corrupt pickle: the name of a global is not a string")
		}
		return global(module + "." + name), nil
	case 'Q':
		id, err := p.pop()
		if err != nil {
			return nil, err
		}
		return p.persistent(id)
	}
	both, err := p.popN(2)
	if err != nil {
		return nil, err
	}
	function, isName := both[0].(global)
	args, isTuple := both[1].(tuple)
	if !isName || !isTuple {
		return nil, errors.New("corrupt pickle: call of a value that is not a function")
	}
	return p.call(function, args)
}
