package fast

import (
	"fmt"
	"math"
	"testing"

	"github.com/dlnode/dlnode/internal/compute/program"
)

func dot(b *program.Builder, x, y program.Value, axes program.DotAxes) program.Value {
	return b.Op(program.Op{Code: program.Dot, Args: list(x, y), Dot: &axes})
}

func matmul(b *program.Builder, x, y program.Value) program.Value {
	return dot(b, x, y, program.DotAxes{LeftSum: []int{1}, RightSum: []int{0}})
}

func TestProductsReadTransposedFactorsInPlace(t *testing.T) {
	t.Parallel()
	for _, c := range []struct{ m, n, k int }{{130, 20, 30}, {9, 150, 300}, {70, 1, 40}, {1, 70, 40}, {50, 60, 1}} {
		t.Run(fmt.Sprint(c), func(t *testing.T) {
			t.Parallel()
			plan := checkFast(t, build(t, func(b *program.Builder) (outputs []program.Value) {
				for _, x := range list(floats(b, c.m, c.k), b.Transpose(floats(b, c.k, c.m), 1, 0)) {
					for _, y := range list(floats(b, c.k, c.n), b.Transpose(floats(b, c.n, c.k), 1, 0)) {
						outputs = append(outputs, matmul(b, x, y))
					}
				}
				return outputs
			}))
			if bytes := plan.Memory().Workspace; bytes > 0 {
				t.Errorf("the plan copies %d bytes", bytes)
			}
		})
	}
}

func TestProductsComputeRepeatedRowsOnce(t *testing.T) {
	t.Parallel()
	const m, k, first, end = 110, 20, 7, 60
	for _, n := range []int{64, 200} { // whose strips are of rows, and of columns
		f := build(t, func(b *program.Builder) []program.Value {
			return list(matmul(b, floats(b, m, k), floats(b, k, n)))
		})
		inputs := noise(f)
		a, b := program.Elements[float32](inputs[0]), program.Elements[float32](inputs[1])
		for i := range (first + 1) * k {
			a[i] *= 0 // which keeps the sign
		}
		for i := end; i < m; i++ {
			copy(a[i*k:][:k], a[(end-1)*k:])
		}
		a[end*k-1]++ // so that only its last element tells this row from the next
		b[3] = float32(math.Inf(1))

		plan := compileReporting(f)
		if diff := differenceOfPlan(plan, f, inputs, nil, make(backwardTeam, 3)); diff != "" {
			t.Error(diff)
		}
		w := NewWorkspace(plan)
		w.Final = func(int) {
			if lo, hi := tasksOfType[*matrixProduct](plan.steps)[0].distinctRows(w, 0, 0, m); lo != first || hi != end+1 {
				t.Errorf("the product computes rows %d to %d, want %d to %d", lo, hi, first, end+1)
			}
		}
		if err := w.Run(plan, inputs, spoiledTensors(plan.outputs), nil, nil); err != nil {
			t.Fatal(err)
		}
	}
}

func TestAttentionCopiesNoHeads(t *testing.T) {
	t.Parallel()
	const samples, steps, heads, dim = 2, 16, 3, 8
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		input := func() program.Value { return floats(b, samples, steps, heads, dim) }
		byHead := []int{0, 2}
		axes := program.DotAxes{LeftBatch: byHead, RightBatch: byHead, LeftSum: []int{3}, RightSum: []int{3}}
		scores := b.Transpose(dot(b, input(), input(), axes), 0, 1, 3, 2)
		axes = program.DotAxes{LeftBatch: byHead, RightBatch: []int{0, 1}, LeftSum: []int{1}, RightSum: []int{3}}
		return list(b.Transpose(dot(b, input(), b.Apply(program.Exp, scores), axes), 0, 3, 1, 2))
	}))
	if bytes, want := plan.Memory().Workspace, 4*samples*heads*steps*steps; bytes != want {
		t.Errorf("the workspace has %d bytes, want the %d of the scores", bytes, want)
	}
}

func TestLongRowsAreTransposedOutsideOfTiles(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		return list(b.Reshape(b.Transpose(floats(b, 2, 1000, 11), 0, 2, 1), 22000))
	}))
	if len(tasksOfType[assembly](plan.steps)) != 1 {
		t.Error("a loop transposes three rows at a time")
	}
}

func TestAnEmbeddingAndItsGradientAreFast(t *testing.T) {
	t.Parallel()
	plan := checkFast(t, build(t, func(b *program.Builder) []program.Value {
		table, indices := floats(b, 12, 20), b.Input(program.Int32.Of(5, 7, 1))
		rows := &program.Indexing{WindowAxes: []int{2}, Collapsed: []int{0}, Indexed: []int{0}}
		gather := program.Op{Code: program.Gather, Args: list(table, indices), Sizes: []int{1, 20}, Indexing: rows}
		scatter := program.Op{Code: program.Scatter, Combiner: program.Add, Indexing: rows}
		scatter.Args = list(b.Apply(program.Exp, table), indices, b.Op(gather))
		return list(b.Apply(program.Tanh, b.Op(scatter)))
	}))
	if all := tasksOfType[*scatter](plan.steps)[0].all; !all.isInPlace() {
		t.Error("the scatter copies its operand")
	}
}
