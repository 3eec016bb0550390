package arch

import (
	"encoding/json"
	"errors"
	"flag"
	"fmt"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
)

var plantTraps = flag.Bool("traps", false, "introduce each bug of docs/design/numerics.md, flip each rule, and check that its test fails; takes minutes")

// trap is a numerical bug that changes the bits: the edit that introduces it, and the test that must fail then. The edit is
// an overlay of the go command, so no file of the tree changes.
type trap struct {
	name     string // as in docs/design/numerics.md
	file     string
	old, new string // old must be in the file exactly once
	pkg      string
	test     string
}

var traps = []trap{
	{"rounding to -0", "internal/compute/kernel/generic.go", "\t\tn := math.RoundToEven(float64(float64(x)*scale)) + 0\n\t\tacc[i] = quiet64(n)", "\t\tn := math.RoundToEven(float64(float64(x) * scale))\n\t\tacc[i] = quiet64(n)", "./internal/compute/kernel", "TestRoundingMakesNoMinusZero"},
	{"-0 from the wire", "internal/compute/kernel/generic.go", "float32(float64((e+0)*scale) / denom)", "float32(float64(e*scale) / denom)", "./internal/compute/kernel", "TestNarrowIsItsLoop"},
	{"-0 of a mean", "allreduce/exact/scalar.go", "(total + 0) * pow2(", "total * pow2(", "./allreduce/exact", "TestNoMinusZeroSurvives"},
	{"two roundings, normal", "internal/compute/fmath/fma.go", "u&tailMask != halfway && ", "", "./internal/compute/fmath", "TestFMA32RoundsOnce"},
	{"two roundings, subnormal", "internal/compute/fmath/fma.go", " && u&^signBit >= minNormal", "", "./internal/compute/fmath", "TestFMA32RoundsOnce"},
	{"two roundings in a product", "internal/compute/kernel/generic.go", "return u&tail == halfway || u<<1-1 < normal-1", "return false && (u&tail == halfway || u<<1-1 < normal-1)", "./internal/compute/kernel", "TestAProductRoundsEachStepOnce"},
	{"no fusion where one is meant", "internal/compute/kernel/generic.go", "\t\t\tc[j] = fmath.FMA32(x, y, c[j])", "\t\t\tc[j] += float32(x * y)", "./internal/compute/kernel", "TestProductsOfEveryShapeMatchTheirTwin"},
	{"fusion by the compiler", "internal/compute/kernel/generic.go", "mi := float32(c.beta1*m[i]) + float32(c.rest1*gi)", "mi := c.beta1*m[i] + c.rest1*gi", "./internal/testutil/arch", "TestNoCompilerFusesWhatIsWrittenApart"},
	{"a term of zero is skipped", "internal/compute/kernel/generic.go", "\t\tx := a[p*w.acs]\n\t\tfor j, y := range", "\t\tx := a[p*w.acs]\n\t\tif x == 0 {\n\t\t\tcontinue\n\t\t}\n\t\tfor j, y := range", "./internal/compute/kernel", "TestNoTermOfAProductIsAddedOrSkipped"},
	{"zeros are added at the end", "internal/compute/kernel/generic.go", "\t\tc[j] = quiet32(x)", "\t\tc[j] = quiet32(x + 0)", "./internal/compute/kernel", "TestNoTermOfAProductIsAddedOrSkipped"},
	{"relu lets NaN through", "internal/compute/kernel/generic.go", "u := math.Float32bits(e) // an integer is chosen without a branch\n\t\tif !(e > 0) {", "u := math.Float32bits(e)\n\t\tif e <= 0 {", "./internal/compute/kernel", "TestReLUOfTroublesomeNumbers"},
	{"relu lets -0 through", "internal/compute/kernel/generic.go", "u := math.Float32bits(e) // an integer is chosen without a branch\n\t\tif !(e > 0) {", "u := math.Float32bits(e)\n\t\tif e < 0 || e != e {", "./internal/compute/kernel", "TestReLUOfTroublesomeNumbers"},
	{"a maximum hides NaN", "internal/compute/kernel/vector.go", "math.Float32bits(quiet32(x))", "math.Float32bits(x)", "./internal/compute/kernel", "TestMaxOfTroublesomeNumbers"},
	{"NaN of any pattern", "internal/compute/kernel/kernel.go", "\t\treturn math.Float32frombits(nanBits32)\n\t}\n\treturn x", "\t\treturn x\n\t}\n\treturn x", "./internal/compute/kernel", "TestVectorFunctionsMatchTheirLoops"},
	{"frexp's exponent", "allreduce/exact/sum.go", "return int16(field) - 126", "return int16(field) - 127", "./allreduce/exact", "TestSeenIsTheExponentFieldOfTheLargest"},
	{"an exponent for subnormals", "allreduce/exact/sum.go", "\tif field == 0 {\n\t\treturn None\n\t}\n", "", "./allreduce/exact", "TestSubnormalGradientsAreExactOnTheFinestGrid"},
	{"stopping at the first overflow", "allreduce/exact/sum.go", "\tints, field := s.add(b, g, room)\n", "\tif e := s.bits - int(math.Float64bits(s.scale[b.tensor])>>52) + 1023; int(b.seen) > e {\n\t\treturn\n\t}\n\tints, field := s.add(b, g, room)\n", "./allreduce/exact", "TestOneRetryGivesTheSameBitsAsRightExponents"},
	{"one grid for all losses", "internal/engine/step/judge.go", ", exact.Overflow(a.ScalarExps, vd.scalar):", ":", "./internal/engine/step", "TestSumsOfRawSquaredErrorsAreExact"},
	{"flushed subnormals", "internal/compute/kernel/kernel.go", "got != 2 {", "got > 2 {", "./internal/compute/kernel", "TestAWrongFloatingPointModeIsRejected"},
	{"rounding towards somewhere", "internal/compute/kernel/kernel.go", "up != 1+0x1p-23 || down != 1", "up < 1 || down > 1", "./internal/compute/kernel", "TestAWrongFloatingPointModeIsRejected"},
	{"training does not look", "internal/engine/step/numerics.go", "\treturn kernel.CheckMode()\n", "\t_ = kernel.CheckMode\n\treturn nil\n", "./internal/engine/step", "TestTrainingRejectsANonDefaultFloatingPointMode"},
	{"variance of one sample", "nn/batchnorm.go", "variance[j]/rows-float64", "variance[j]/(rows-1)-float64", "./nn", "TestForwardLossesAndGradientsMatchPyTorch"},
}

func TestEachTrapHasATestThatFailsInIt(t *testing.T) {
	documented, err := os.ReadFile(root + "/docs/design/numerics.md")
	if err != nil {
		t.Fatal(err)
	}
	for _, trap := range traps {
		if !strings.Contains(string(documented), "`"+trap.test+"`") {
			t.Errorf("docs/design/numerics.md does not name %s, the test of %q", trap.test, trap.name)
		}
		if _, _, err := trap.edit(); err != nil {
			t.Errorf("%s: %v", trap.name, err)
		}
	}
	if !*plantTraps {
		t.Skip("builds and runs a test for each trap, which takes minutes: use -traps or make traps")
	}
	for _, trap := range traps {
		t.Run(strings.ReplaceAll(trap.name, " ", "_"), func(t *testing.T) {
			out, err := trap.runTest(t)
			if exit := (*exec.ExitError)(nil); !errors.As(err, &exit) {
				t.Fatalf("%s passes although the code has the bug that it should find (%v)\n%s", trap.test, err, out)
			}
			if !strings.Contains(out, "--- FAIL: "+trap.test) {
				t.Fatalf("%s does not fail, but something else does:\n%s", trap.test, out)
			}
		})
	}
}

// edit returns the path of the trap's file, and its text with the bug.
func (p trap) edit() (file, text string, err error) {
	file, err = filepath.Abs(filepath.Join(root, p.file))
	if err != nil {
		return "", "", err
	}
	src, err := os.ReadFile(file)
	if err != nil {
		return "", "", err
	}
	if n := strings.Count(string(src), p.old); n != 1 {
		return "", "", fmt.Errorf("%s has %q %d times, want once", p.file, p.old, n)
	}
	return file, strings.Replace(string(src), p.old, p.new, 1), nil
}

// runTest runs the trap's test on code that has the bug.
func (p trap) runTest(t *testing.T) (out string, err error) {
	t.Helper()
	file, src, err := p.edit()
	if err != nil {
		t.Fatal(err)
	}
	overlay := writeOverlay(t, file, src)
	args := []string{"test", "-count=1", "-run", "^" + p.test + "$", p.pkg}
	if p.pkg == "./allreduce/exact" {
		args = append(args, "-rapid.nofailfile") // the failure is no bug of the tree
	}
	cmd := exec.CommandContext(t.Context(), "go", args...)
	cmd.Dir = root
	cmd.Env = append(os.Environ(), "GOFLAGS=-overlay="+overlay, "DLNODE_LONG_TESTS=1") // a skipped test would pass
	b, err := cmd.CombinedOutput()
	return string(b), err
}

// writeOverlay returns the path of an overlay for the go command that replaces the text of one file.
func writeOverlay(t *testing.T, file, src string) string {
	t.Helper()
	file, err := filepath.Abs(file)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	edited, overlay := filepath.Join(dir, "edited.go"), filepath.Join(dir, "overlay.json")
	text, err := json.Marshal(map[string]map[string]string{"Replace": {file: edited}})
	if err != nil {
		t.Fatal(err)
	}
	err = errors.Join(os.WriteFile(edited, []byte(src), 0o644), os.WriteFile(overlay, text, 0o644))
	if err != nil {
		t.Fatal(err)
	}
	return overlay
}
