package emulator

import (
	"encoding/binary"
	"fmt"
	"slices"
	"strconv"
	"strings"

	"github.com/dlnode/dlnode/internal/compute/fmath"
	"github.com/dlnode/dlnode/internal/compute/ptx"
)

// The first slots of a thread's registers. Constants and the other registers follow the parameters.
const (
	trueSlot = iota
	threadSlot
	blockSlot
	firstParam
)

type kernel struct {
	params, threads int
	hasBarriers     bool
	initial         []uint64 // the registers
	code            []instruction
}

// An instruction without a function for one thread is a barrier, or the end.
type instruction struct {
	guard    int
	alone    func(*thread)
	together func([]thread) // once all have arrived
}

type parser struct {
	*kernel
	slots  map[string]int // by operand
	labels map[string]int
}

func invalid(format string, args ...any) fault { return fault{fmt.Errorf(format, args...)} }

func parseKernel(text string) *kernel {
	params, body, _ := strings.Cut(text, ")\n")
	k := &kernel{params: strings.Count(params, ".param")}
	if k.params > ptx.MostParams {
		panic(invalid("%d parameters", k.params))
	}
	k.initial = make([]uint64, firstParam+k.params)
	k.initial[trueSlot] = 1
	p := parser{k, map[string]int{"%tid.x": threadSlot, "%ctaid.x": blockSlot}, map[string]int{}}
	for i := range k.params {
		p.slots[fmt.Sprintf("[p%d]", i)] = firstParam + i
	}
	for line := range strings.Lines(body) {
		line = strings.TrimRight(line, ";\n")
		switch {
		case strings.HasPrefix(line, ".maxntid"):
			k.threads = between(line, " ", ",")
		case strings.HasSuffix(line, ":"):
			p.labels[strings.TrimSuffix(line, ":")] = len(k.code)
		case line != "{" && line != "}" && !strings.HasPrefix(line, "."):
			k.code = append(k.code, p.instruction(line))
		}
	}
	return k
}

// between returns the number between two marks.
func between(text, open, end string) int {
	_, rest, _ := strings.Cut(text, open)
	digits, _, _ := strings.Cut(rest, end)
	n, err := strconv.Atoi(digits)
	if err != nil {
		panic(fault{err})
	}
	return n
}

// slot returns the place of a register or a constant.
func (p *parser) slot(operand string) int {
	if slot, ok := p.slots[operand]; ok {
		return slot
	}
	value, err := uint64(0), error(nil)
	switch {
	case operand[0] == '%':
		value = pattern * 0x01010101
	case strings.HasPrefix(operand, "0f"), strings.HasPrefix(operand, "0d"):
		value, err = strconv.ParseUint(operand[2:], 16, 64)
	case operand != "tile":
		value, err = strconv.ParseUint(operand, 0, 64)
	}
	if err != nil {
		panic(fault{err})
	}
	p.slots[operand], p.initial = len(p.initial), append(p.initial, value)
	return len(p.initial) - 1
}

func (p *parser) slotsOf(operands []string) (slots []int) {
	for _, operand := range operands {
		slots = append(slots, p.slot(operand))
	}
	return slots
}

func (p *parser) instruction(line string) (in instruction) {
	fields := strings.FieldsFunc(line, func(r rune) bool { return strings.ContainsRune(" ,{}", r) })
	if guard, ok := strings.CutPrefix(fields[0], "@"); ok {
		in.guard, fields = p.slot(guard), fields[1:]
	}
	name, operands := fields[0], fields[1:]
	switch parts := strings.Split(name, "."); {
	case name == "ret":
	case name == "bar.sync":
		p.hasBarriers = true
	case name == "shfl.sync.bfly.b32":
		p.hasBarriers, in.together = true, shuffle(p.slotsOf(operands[:3]))
	case name == "bra":
		target, ok := p.labels[operands[0]]
		if !ok {
			panic(invalid("%s: only loops may branch", line))
		}
		in.alone = func(t *thread) { t.next = target }
	case parts[0] == "ld" && parts[1] != "param":
		in.alone = p.access(parts, operands[len(operands)-1], p.slotsOf(operands[:len(operands)-1]))
	case parts[0] == "st":
		in.alone = p.access(parts, operands[0], p.slotsOf(operands[1:]))
	case parts[0] == "cp":
		in.alone = p.asyncCopy(parts[2], operands)
	case parts[0] == "red":
		in.alone = p.reduction(parts, operands[0], p.slot(operands[1]))
	default:
		f := operations[name]
		if f == nil {
			panic(invalid("%s: the instruction is unknown", line))
		}
		s := append(p.slotsOf(operands), 0, 0)
		d, a, b, c := s[0], s[1], s[2], s[3]
		in.alone = func(t *thread) { t.r[d] = f(t.r[a], t.r[b], t.r[c]) }
		if name == "fma.rn.f32" { // most instructions are this one
			in.alone = func(t *thread) {
				t.r[d] = put(fmath.FMA32(get[float32](t.r[a]), get[float32](t.r[b]), get[float32](t.r[c]))) ^ t.wrong
			}
		}
	}
	return in
}

func shuffle(slots []int) func([]thread) {
	to, from, mask := slots[0], slots[1], slots[2]
	return func(threads []thread) {
		for i, t := range threads {
			t.r[to] = threads[i^int(t.r[mask])].r[from]
		}
	}
}

// address returns the slot of an address's register, and its offset.
func (p *parser) address(operand string) (base int, offset uint64) {
	register, _, _ := strings.Cut(operand[1:], "+")
	return p.slot(register), uint64(between(operand, "+", "]"))
}

// access returns a load or a store. parts are those of its name.
func (p *parser) access(parts []string, address string, slots []int) func(*thread) {
	base, offset := p.address(address)
	element := parts[len(parts)-1]
	size := between(element, element[:1], " ") / 8
	isStore, isShared, isSigned := parts[0] == "st", slices.Contains(parts, "shared"), element == "s8"
	total := size * len(slots)
	return func(t *thread) {
		var memory []byte
		if isShared {
			memory = part(t.shared, uint64(uint32(t.r[base]+offset)), total, total)
		} else {
			memory = t.device.global(t.r[base]+offset, total, total)
		}
		for i, slot := range slots {
			switch at := memory[i*size:]; {
			case size == 4 && isStore:
				binary.LittleEndian.PutUint32(at, uint32(t.r[slot]))
			case size == 4:
				t.r[slot] = uint64(binary.LittleEndian.Uint32(at))
			case size == 8 && isStore:
				binary.LittleEndian.PutUint64(at, t.r[slot])
			case size == 8:
				t.r[slot] = binary.LittleEndian.Uint64(at)
			case isStore:
				at[0] = byte(t.r[slot])
			case isSigned:
				t.r[slot] = uint64(uint32(int8(at[0])))
			default:
				t.r[slot] = uint64(at[0])
			}
		}
	}
}

// reduction returns an instruction that combines an integer in global memory with a register.
func (p *parser) reduction(parts []string, address string, operand int) func(*thread) {
	old, combine := p.slot("%old"), operations[parts[2]+"."+parts[3]]
	load := p.access([]string{"ld", parts[3]}, address, []int{old})
	store := p.access([]string{"st", parts[3]}, address, []int{old})
	return func(t *thread) {
		load(t)
		t.r[old] = combine(t.r[old], t.r[operand], 0)
		store(t)
	}
}
