package main

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strconv"
	"strings"

	"golang.org/x/arch/arm64/arm64asm"
)

// form is an arm64 instruction without its registers. Its text has a placeholder for the number of each: {r} if the instruction
// reads the register, {w} if it writes it, and {u} if it updates it.
//
// Go's assembler lacks most vector arithmetic. So those forms have an encoding and the syntax of the Arm manual, with the destination
// first. All others have Go's syntax, with the destination last.
type form struct {
	text     string
	encoding uint32 // with 0 for Rd, Rn and Rm, which are the placeholders in this order
}

// goForm returns a form that Go's assembler encodes.
func goForm(format string, args ...any) form { return form{text: fmt.Sprintf(format, args...)} }

// encoded returns a form whose registers are vectors with these arrangements. role is that of the first one.
func encoded(name string, encoding uint32, role string, arrangements ...string) form {
	text := fmt.Sprintf("%s v{%s}.%s", name, role, arrangements[0])
	for _, a := range arrangements[1:] {
		text += ", v{r}." + a
	}
	return form{text, encoding}
}

func unary(name string, encoding uint32) form { return encoded(name, encoding, "w", "4s", "4s") }
func binary32(name string, encoding uint32) form {
	return encoded(name, encoding, "w", "4s", "4s", "4s")
}
func bitwise(name string, encoding uint32, role string) form {
	return encoded(name, encoding, role, "16b", "16b", "16b")
}

// of returns a form for lanes of 32 bits as it is, or its twin for lanes of 64.
func (f form) of(bits int) form {
	if bits == 32 {
		return f
	}
	return form{strings.ReplaceAll(f.text, ".4s", ".2d"), f.encoding | 1<<22}
}

var (
	fadd   = binary32("fadd", 0x4e20d400)
	fsub   = binary32("fsub", 0x4ea0d400)
	fmul   = binary32("fmul", 0x6e20dc00)
	fdiv   = binary32("fdiv", 0x6e20fc00)
	fmax   = binary32("fmax", 0x4e20f400)
	fcmeq  = binary32("fcmeq", 0x4e20e400)
	fcmge  = binary32("fcmge", 0x6e20e400)
	fcmgt  = binary32("fcmgt", 0x6ea0e400)
	fsqrt  = unary("fsqrt", 0x6ea1f800)
	frintn = unary("frintn", 0x4e218800)
	frintm = unary("frintm", 0x4e219800)
	frintp = unary("frintp", 0x4ea18800)
	frintz = unary("frintz", 0x4ea19800)
	scvtf  = unary("scvtf", 0x4e21d800)
	fcvtzs = unary("fcvtzs", 0x4ea1b800)

	fmla = encoded("fmla", 0x4e20cc00, "u", "4s", "4s", "4s")
	fmls = encoded("fmls", 0x4ea0cc00, "u", "4s", "4s", "4s")

	add   = binary32("add", 0x4ea08400)
	sub   = binary32("sub", 0x6ea08400)
	mul   = binary32("mul", 0x4ea09c00)
	umax  = binary32("umax", 0x6ea06400)
	umin  = binary32("umin", 0x6ea06c00)
	smax  = binary32("smax", 0x4ea06400)
	umaxp = binary32("umaxp", 0x6ea0a400)
	cmeq  = binary32("cmeq", 0x6ea08c00)
	cmgt  = binary32("cmgt", 0x4ea03400)
	ushl  = binary32("ushl", 0x6ea04400)
	neg   = unary("neg", 0x6ea0b800)
	addv  = form{"addv s{w}, v{r}.4s", 0x4eb1b800}

	subBytes = bitwise("sub", 0x6e208400, "w")

	and   = bitwise("and", 0x4e201c00, "w")
	bic   = bitwise("bic", 0x4e601c00, "w")
	orr   = bitwise("orr", 0x4ea01c00, "w")
	orn   = bitwise("orn", 0x4ee01c00, "w")
	eor   = bitwise("eor", 0x6e201c00, "w")
	bsl   = bitwise("bsl", 0x6e601c00, "u")
	bit   = bitwise("bit", 0x6ea01c00, "u")
	bif   = bitwise("bif", 0x6ee01c00, "u")
	mvn   = encoded("mvn", 0x6e205800, "w", "16b", "16b")
	zeros = form{"movi v{w}.2d, #0x0", 0x6f00e400}

	zip1      = binary32("zip1", 0x4e803800)
	zip2      = binary32("zip2", 0x4e807800)
	uzp1      = binary32("uzp1", 0x4e801800)
	zip1Bytes = bitwise("zip1", 0x4e003800, "w")
	tbl       = form{"tbl v{w}.16b, {v{r}.16b}, v{r}.16b", 0x4e000000}
	tbx       = form{"tbx v{u}.16b, {v{r}.16b}, v{r}.16b", 0x4e001000}
	dup       = map[int]form{32: encoded("dup", 0x4e040400, "w", "4s", "s[0]"), 64: encoded("dup", 0x4e080400, "w", "2d", "d[0]")}

	// These widen the lower and the upper half of a register, or narrow into them. Keys are the bits of a source lane.
	fcvtl  = map[int][2]form{16: widening("fcvtl", 0x0e217800, 16, 1), 32: widening("fcvtl", 0x0e617800, 32, 1)}
	umull  = widening("umull", 0x2ea0c000, 32, 2)
	uxtl   = map[int][2]form{8: widening("uxtl", 0x2f08a400, 8, 1), 16: widening("uxtl", 0x2f10a400, 16, 1), 32: widening("uxtl", 0x2f20a400, 32, 1)}
	sxtl   = map[int][2]form{8: widening("sxtl", 0x0f08a400, 8, 1), 16: widening("sxtl", 0x0f10a400, 16, 1)}
	fcvtn  = narrowing("fcvtn", 0x0e616800, 64)
	sqxtn  = map[int][2]form{16: narrowing("sqxtn", 0x0e214800, 16), 32: narrowing("sqxtn", 0x0e614800, 32)}
	sqxtun = narrowing("sqxtun", 0x2e212800, 16)
)

// arrangement names the lanes of the given size in a register of 64 or 128 bits.
func arrangement(register, lane int) string {
	return strconv.Itoa(register/lane) + map[int]string{8: "b", 16: "h", 32: "s", 64: "d"}[lane]
}

const upperHalf = 1 << 30

func widening(name string, encoding uint32, bits, sources int) [2]form {
	wide, low, high := arrangement(128, 2*bits), arrangement(64, bits), arrangement(128, bits)
	return [2]form{
		encoded(name, encoding, "w", []string{wide, low, low}[:1+sources]...),
		encoded(name+"2", encoding|upperHalf, "w", []string{wide, high, high}[:1+sources]...),
	}
}

func narrowing(name string, encoding uint32, bits int) [2]form {
	return [2]form{
		encoded(name, encoding, "w", arrangement(64, bits/2), arrangement(128, bits)),
		encoded(name+"2", encoding|upperHalf, "u", arrangement(128, bits/2), arrangement(128, bits)),
	}
}

// byLane returns the twin of fmla or fmls whose last factor is one lane.
func byLane(f form, lane int) form {
	encoding := map[form]int{fmla: 0x4f801000, fmls: 0x4f805000}[f] | lane&1<<21 | lane>>1<<11
	return form{fmt.Sprintf("%ss[%d]", strings.TrimSuffix(f.text, "4s"), lane), uint32(encoding)}
}

// shift returns the form of "shl", "ushr" or "sshr" by a constant.
func shift(name string, bits, by int) form {
	encoding := map[string]int{"shl": 0x4f005400 | (bits+by)<<16, "ushr": 0x6f000400 | (2*bits-by)<<16, "sshr": 0x4f000400 | (2*bits-by)<<16}[name]
	f := encoded(name, uint32(encoding), "w", arrangement(128, bits), arrangement(128, bits))
	f.text += fmt.Sprintf(", #%d", by)
	return f
}

var placeholder = regexp.MustCompile(`\{[rwu]\}`)

// print returns the line of an instruction whose registers are assigned. It fails unless the disassembler reads an encoding as
// the text beside it.
func (in instruction) print() (string, error) {
	if in.flow == target {
		return "\n" + in.label + ":", nil
	}
	word, next := in.encoding, 0
	text := placeholder.ReplaceAllStringFunc(in.text, func(string) string {
		number := in.registers[next].number()
		if in.encoding != 0 {
			word |= uint32(number) << []int{0, 5, 16}[next]
		}
		next++
		return strconv.Itoa(number)
	})
	if in.encoding == 0 {
		return "\t" + text, nil
	}
	decoded, err := arm64asm.Decode(binary.LittleEndian.AppendUint32(nil, word))
	if err != nil {
		return "", fmt.Errorf("%s is encoded as %#08x: %w", text, word, err)
	}
	if got := arm64asm.GNUSyntax(decoded); got != text {
		return "", fmt.Errorf("%s is encoded as %#08x, which is %s", text, word, got)
	}
	return fmt.Sprintf("\tWORD $0x%08x // %s", word, text), nil
}
