package main

import (
	"encoding/binary"
	"fmt"
	"regexp"
	"strconv"
	"strings"
)

// function is a function in x86 assembly.
type function struct {
	name              string
	flags             string // such as "NOSPLIT, "
	locals, arguments int    // in bytes
	body              []statement
}

// statement is an x86 instruction, or a label if op ends with a colon. Operands are in Go's order, the destination last.
type statement struct {
	line     int
	text, op string
	operands []operand
}

func (s statement) isLabel() bool { return strings.HasSuffix(s.op, ":") }

type operandKind int

const (
	immediate operandKind = iota
	general
	xmm
	ymm
	memory
	label
)

type operand struct {
	kind  operandKind
	name  string // of a label, a symbol or an argument; of a register, where X3 is Y3
	value int64  // of an immediate; the displacement of an address

	base, index string
	scale       int
}

var (
	textLine     = regexp.MustCompile(`^TEXT ·(\w+)\(SB\), (.*)\$(\d+)-(\d+)$`)
	dataLine     = regexp.MustCompile(`^DATA (\w+)<>\+(\d+)\(SB\)/([1248]), \$(\S+)$`)
	addressText  = regexp.MustCompile(`^(?:(\w+)(?:<>)?\+)?(-?\d+)?\((\w+)\)(?:\((\w+)\*([1248])\))?$`)
	registerText = regexp.MustCompile(`^(?:[A-D]X|[SD]I|BP|R\d+|([XY])(\d+))$`)
)

// parse returns the functions of a file that avo has printed, and the bytes of its read-only symbols.
func parse(source string) (functions []function, data map[string][]byte, err error) {
	data = map[string][]byte{}
	for i, line := range strings.Split(source, "\n") {
		line, _, _ = strings.Cut(line, "//")
		words := strings.Fields(line)
		text := strings.Join(words, " ")
		if m := textLine.FindStringSubmatch(text); m != nil {
			functions = append(functions, function{name: m[1], flags: m[2], locals: digits(m[3]), arguments: digits(m[4])})
			continue
		}
		switch m := dataLine.FindStringSubmatch(text); {
		case text == "" || words[0] == "#include" || words[0] == "GLOBL":
		case m != nil && digits(m[2]) == len(data[m[1]]):
			var value int64
			value, err = integer(m[4])
			data[m[1]] = append(data[m[1]], binary.LittleEndian.AppendUint64(nil, uint64(value))[:digits(m[3])]...)
		case words[0] == "DATA" || len(functions) == 0:
			err = fmt.Errorf("want a function, or integer data in ascending order")
		default:
			s, f := statement{line: i + 1, text: text, op: words[0]}, &functions[len(functions)-1]
			s.operands, err = parseOperands(words[1:])
			f.body = append(f.body, s)
		}
		if err != nil {
			return nil, nil, fmt.Errorf("line %d: %s: %w", i+1, text, err)
		}
	}
	return functions, data, nil
}

func parseOperands(words []string) ([]operand, error) {
	all := make([]operand, len(words))
	for i, word := range words {
		word = strings.TrimSuffix(word, ",")
		address, register := addressText.FindStringSubmatch(word), registerText.FindStringSubmatch(word)
		switch {
		case word[0] == '$':
			value, err := integer(word[1:])
			if err != nil {
				return nil, err
			}
			all[i] = operand{kind: immediate, value: value}
		case address != nil:
			all[i] = operand{kind: memory, name: address[1], value: int64(digits(address[2])), base: address[3], index: address[4], scale: digits(address[5])}
		case register == nil:
			all[i] = operand{kind: label, name: word}
		default:
			all[i] = operand{kind: general, name: word}
			if kind, ok := map[string]operandKind{"X": xmm, "Y": ymm}[register[1]]; ok {
				all[i] = operand{kind: kind, name: "Y" + register[2]}
			}
		}
	}
	return all, nil
}

// integer parses 64 bits, signed or not.
func integer(text string) (int64, error) {
	if u, err := strconv.ParseUint(text, 0, 64); err == nil {
		return int64(u), nil
	}
	return strconv.ParseInt(text, 0, 64)
}

// digits returns the value of a decimal number that a pattern has matched, and 0 if it is absent.
func digits(text string) int {
	n, _ := strconv.Atoi(text)
	return n
}
