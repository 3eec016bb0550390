package main

import (
	"fmt"
	"strings"
	"testing"
)

// The rules are tested by the kernels, which must give the recorded bits on arm64: see "make arm64".

// translated returns the instructions of a function, with the text of an encoded one in place of its WORD.
func translated(body string) (string, error) {
	text, err := assembly("TEXT ·f(SB), $0-16\n" + body)
	_, text, _ = strings.Cut(text, "TEXT ·f(SB), $0-16\n")
	text, _, _ = strings.Cut(text, "\tRET")
	var lines []string
	for line := range strings.Lines(text) {
		if _, mnemonic, ok := strings.Cut(line, "// "); ok && strings.HasPrefix(line, "\tWORD") {
			line = mnemonic
		}
		if line = strings.TrimSpace(line); line != "" {
			lines = append(lines, line)
		}
	}
	return strings.Join(lines, "\n"), err
}

func TestALoopKeepsNoMoveAndNoUnusedValue(t *testing.T) {
	got, err := translated(`
		MOVQ x+0(FP), AX
		MOVQ n+8(FP), CX
		VBROADCASTSS (AX), Y0
	loop:
		VMOVUPS (AX), Y1
		VCMPPS $0x03, Y1, Y1, Y2
		VBLENDVPS Y2, Y0, Y1, Y1
		VMOVUPS Y1, (AX)
		ADDQ $0x20, AX
		DECQ CX
		JNZ loop
		VZEROUPPER
		RET`)
	const want = `MOVD x+0(FP), R0
MOVD n+8(FP), R1
FMOVS 0(R0), F0
dup v0.4s, v0.s[0]
loop:
FLDPQ 0(R0), (F1, F2)
fcmeq v3.4s, v1.4s, v1.4s
fcmeq v4.4s, v2.4s, v2.4s
bif v1.16b, v0.16b, v3.16b
bif v2.16b, v0.16b, v4.16b
FSTPQ (F1, F2), 0(R0)
ADD $32, R0, R0
SUBS $1, R1, R1
BNE loop`
	if err != nil || got != want {
		t.Errorf("got %v\n%s\nwant\n%s", err, got, want)
	}
}

func TestWhatCannotBeTranslatedIsAnError(t *testing.T) {
	var loads, stores string
	for i := range 17 {
		loads += fmt.Sprintf("VMOVUPS %d(AX), Y%d\n", 32*i, i)
		stores += fmt.Sprintf("VMOVUPS Y%d, (AX)\n", i)
	}
	for body, want := range map[string]string{
		"VRCPPS Y0, Y0":                        "f: line 3: VRCPPS Y0, Y0: no translation",
		"CMPQ AX, $1\nADDQ $1, AX\nJE end":     "line 5: JE end: the instruction before a condition",
		"CMPQ AX, $1\nagain:\nJE again":        "line 5: JE again: the instruction before a condition",
		"VMOVUPS Y0, (AX)":                     "a register is read before it is set",
		"VCMPPS $0x0c, (AX), Y0, Y0":           "no translation for this predicate",
		"ADDQ $(1), AX":                        "line 3: ADDQ $(1), AX",
		strings.TrimSuffix(loads+stores, "\n"): "too few registers",
	} {
		if _, err := translated("MOVQ x+0(FP), AX\n" + body + "\nend:\nRET"); err == nil || !strings.Contains(err.Error(), want) {
			t.Errorf("%s\ngives %v, want %q", body, err, want)
		}
	}
}

func TestAWrongEncodingIsFound(t *testing.T) {
	in := instruction{form: form{fadd.text, fsub.encoding}, registers: []register{newRegister(1, true), newRegister(2, true), newRegister(31, true)}}
	const want = "fadd v1.4s, v2.4s, v31.4s is encoded as 0x4ebfd441, which is fsub v1.4s, v2.4s, v31.4s"
	if _, err := in.print(); err == nil || err.Error() != want {
		t.Errorf("got %v, want %s", err, want)
	}
}

func TestReservedRegistersAreNeverAssigned(t *testing.T) {
	var loads, stores string
	for i := range 23 {
		loads += fmt.Sprintf("MOVQ %d(AX), R%d\n", 8*i, i)
		stores += fmt.Sprintf("MOVQ R%d, (AX)\n", i)
	}
	got, err := translated("MOVQ x+0(FP), AX\n" + loads + stores + "RET")
	if err != nil || !strings.Contains(got, "R26") {
		t.Fatalf("got %v\n%s\nwant all registers up to R26", err, got)
	}
	for _, reserved := range []string{"R16", "R17", "R18", "R27", "R28", "R29", "R30"} {
		if strings.Contains(got, reserved) {
			t.Errorf("%s is used in\n%s", reserved, got)
		}
	}
}
