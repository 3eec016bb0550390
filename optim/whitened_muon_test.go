package optim

import (
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"math"
	"math/rand/v2"
	"slices"
	"testing"

	"gonum.org/v1/gonum/floats"
	"gonum.org/v1/gonum/mat"

	"github.com/dlnode/dlnode/internal/compute/kernel"
)

// adapterWindows returns an adapter, a frozen tensor and a head.
func adapterWindows(inputs, rank, units int) (windows []Window, params int) {
	add := func(name string, rows, columns int, use Use) {
		w := Window{Lo: params, Hi: params + rows*columns, Name: name, Axes: 2, Columns: columns, Use: use}
		windows = append(windows, w)
		params = w.Hi
	}
	add("dense/lora_kernel_a", inputs, rank, Learned)
	add("dense/lora_kernel_b", rank, units, Learned)
	add("dense/kernel", 2, 3, Kept)
	add("head/kernel", 5, 3, Learned)
	return windows, params
}

func newWhitenedMuon(windows []Window) (Optimizer, *WhitenedMuon) {
	spec, _ := NewSpec("whitened_muon")
	return Over(spec, windows, 0), spec.(*WhitenedMuon)
}

// orthogonalizedBySVD is the definition of orthogonalizer.apply, in float64.
func orthogonalizedBySVD(t *testing.T, x *mat.Dense) *mat.Dense {
	var svd mat.SVD
	if !svd.Factorize(x, mat.SVDThin) {
		t.Fatal("the SVD has failed")
	}
	values := svd.Values(nil)
	norm := floats.Norm(values, 2)
	for i, s := range values {
		values[i] = s / math.Hypot(s, 0.01*norm)
	}
	var u, v, result mat.Dense
	svd.UTo(&u)
	svd.VTo(&v)
	result.Product(&u, mat.NewDiagDense(len(values), values), v.T())
	return &result
}

// A referenceTensor follows the formulas of whitenedMuon in float64, without the project's kernels.
type referenceTensor struct {
	Window
	spec               *WhitenedMuon
	momentum, variance []float64
}

// direction returns the step for a learning rate of 1, and updates the state.
func (r *referenceTensor) direction(t *testing.T, g []float64, step int) []float64 {
	beta1, beta2 := r.spec.Beta1, r.spec.Beta2
	result := make([]float64, len(g))
	if floats.Norm(g, 2) == 0 {
		return result
	}
	for i, x := range g {
		r.momentum[i] = beta1*r.momentum[i] + (1-beta1)*x
	}
	if r.Name == "head/kernel" {
		for i, x := range g {
			r.variance[i] = beta2*r.variance[i] + (1-beta2)*x*x
			first := r.momentum[i] / (1 - math.Pow(beta1, float64(step+1)))
			second := r.variance[i] / (1 - math.Pow(beta2, float64(step+1)))
			result[i] = first / (math.Sqrt(second) + r.spec.Epsilon)
		}
		return result
	}

	// The matrices keep their stored form. long returns the index of an element along the layer's inputs or units.
	rows := len(g) / r.Columns
	width, long := r.Columns, func(_, column int) int { return column }
	if r.Name == "dense/lora_kernel_a" {
		width, long = rows, func(row, _ int) int { return row }
	}
	variance := r.variance[:width]
	floats.Scale(beta2, variance)
	for at, x := range orthogonalizedBySVD(t, mat.NewDense(rows, r.Columns, g)).RawMatrix().Data {
		variance[long(at/r.Columns, at%r.Columns)] += (1 - beta2) * x * x
	}
	mean := floats.Sum(variance) / float64(width)
	whiten := func(row, column int, x float64) float64 {
		return x * math.Pow(variance[long(row, column)]/mean+0.01, -0.25)
	}
	for i, x := range g {
		result[i] = beta1*r.momentum[i] + (1-beta1)*x
	}
	u := mat.NewDense(rows, r.Columns, result)
	u.Apply(whiten, u)
	u.Apply(whiten, orthogonalizedBySVD(t, u))
	floats.Scale(math.Sqrt(float64(len(g)))/floats.Norm(result, 2), result)
	return result
}

// unevenGradient returns a gradient with outliers, in which each tensor is close to a matrix of rank 1.
func unevenGradient(random *rand.Rand, windows []Window) (g []float32) {
	scale := math.Pow(10, 4*random.NormFloat64())
	for _, w := range windows {
		common := make([]float64, w.Columns)
		for j := range common {
			common[j] = random.NormFloat64() * math.Exp(random.NormFloat64())
		}
		for range (w.Hi - w.Lo) / w.Columns {
			weight := random.NormFloat64() * math.Exp(random.NormFloat64())
			for _, x := range common {
				g = append(g, float32(scale*(weight*x+0.05*random.NormFloat64())))
			}
		}
	}
	return g
}

func widen(x []float32) (wide []float64) {
	for _, e := range x {
		wide = append(wide, float64(e))
	}
	return wide
}

func TestWhitenedMuonFollowsItsFormulasInFloat64(t *testing.T) {
	const seed, inputs, units = 5, 37, 70
	t.Log("seed", seed)
	for _, rank := range []int{1, 3, 8, 17, 64} { // the last rank exceeds the inputs
		random := rand.New(rand.NewPCG(seed, uint64(rank)))
		windows, n := adapterWindows(inputs, rank, units)
		o, spec := newWhitenedMuon(windows)
		slots := newSlots(o, n)
		var references []referenceTensor
		for _, w := range windows {
			references = append(references, referenceTensor{w, spec, make([]float64, n), make([]float64, n)})
		}
		for step := range 6 {
			g := unevenGradient(random, windows)
			if step == 0 {
				clear(g[:windows[0].Hi]) // as in a run, in which B starts as zeros
			}
			unit := widen(g)
			clear(unit[windows[2].Lo:windows[2].Hi]) // it is frozen
			floats.Scale(1/floats.Norm(unit, 2), unit)

			moved := make([]float32, n)
			o.Step(moved, g, slots, uint64(step), 1)
			for _, r := range references {
				want := r.direction(t, unit[r.Lo:r.Hi], step)
				floats.Scale(-spec.LearningRate.Initial, want)
				off := floats.Distance(widen(moved[r.Lo:r.Hi]), want, 2)
				if norm := floats.Norm(want, 2); !(off <= 1e-3*norm) {
					t.Errorf("rank %d, step %d: the step of %s has the norm %g, and is off by %g",
						rank, step, r.Name, norm, off)
				}
			}
		}
	}
}

func TestWhitenedMuonHasTheRecordedBitsWithEveryInstructionSet(t *testing.T) {
	const want = "c629ca2f2ac6cbf2"
	defer func(name string) {
		if err := kernel.Use(name); err != nil {
			t.Error(err)
		}
	}(kernel.Name())
	windows, n := adapterWindows(300, 8, 77)
	for _, variant := range kernel.Variants() {
		if err := kernel.Use(variant); err != nil {
			t.Fatal(err)
		}
		o, _ := newWhitenedMuon(windows)
		params := make([]float32, n)
		grads := make([]float32, n)
		slots := newSlots(o, n)
		for step := range uint64(5) {
			draw(grads, step)
			u := o.Begin(0.01, params, grads, slots, step)
			for i := u.Len() - 1; i >= 0; i-- { // the order of the pieces does not matter
				u.Do(i)
			}
		}
		h := sha256.New()
		if err := binary.Write(h, binary.LittleEndian, slices.Concat(params, slots[0], slots[1])); err != nil {
			t.Fatal(err)
		}
		if got := fmt.Sprintf("%x", h.Sum(nil)[:8]); got != want {
			t.Errorf("%s: %s, want %s", variant, got, want)
		}
	}
}

func TestWhitenedMuonStaysFiniteWithExtremeGradients(t *testing.T) {
	windows, n := adapterWindows(9, 4, 6)
	for _, size := range []float32{0, math.SmallestNonzeroFloat32, 1e-30, math.MaxFloat32} {
		o, _ := newWhitenedMuon(windows)
		params := make([]float32, n)
		slots := newSlots(o, n)
		o.Step(params, slices.Repeat([]float32{size}, n), slots, 0, 1)
		norm := globalNorm(slices.Concat(params, slots[0], slots[1]))
		if !(norm < 100) || (norm == 0) != (size == 0) {
			t.Errorf("after a gradient of %g, the state has the norm %g", size, norm)
		}
	}
}

// The normalization removes the size that all gradients share, but not the ratios between tensors and within them.
func TestWhitenedMuonStaysFiniteWithGradientsOfVeryDifferentSizes(t *testing.T) {
	windows, n := adapterWindows(9, 4, 6)
	a, b := windows[0], windows[1]
	for name, isScaled := range map[string]func(i int) bool{
		"the factor A":     func(i int) bool { return i < a.Hi },
		"both factors":     func(i int) bool { return i < b.Hi },
		"all but an input": func(i int) bool { return i >= a.Columns && i < a.Hi },
		"a unit":           func(i int) bool { return i >= b.Lo && i < b.Hi && (i-b.Lo)%b.Columns == 0 },
	} {
		for _, size := range []float32{0, 1e-43, 1e-38, 1e-30, 1e-20, 1e30} {
			o, _ := newWhitenedMuon(windows)
			params, grads, slots := make([]float32, n), make([]float32, n), newSlots(o, n)
			for step := range uint64(3) {
				draw(grads, step)
				for i := range grads {
					if isScaled(i) {
						grads[i] *= size
					}
				}
				o.Step(params, grads, slots, step, 1)
			}
			if norm := globalNorm(slices.Concat(params, slots[0], slots[1])); !(norm < 100) {
				t.Errorf("with the gradient of %s times %g, the state has the norm %g", name, size, norm)
			}
		}
	}
}

// Unlike the other rules, this one allocates in each step, since several factors may be updated at once.
func TestWhitenedMuonAllocatesAFewBuffersForEachFactor(t *testing.T) {
	const factors, most = 2, 10
	windows, n := adapterWindows(90, 4, 60)
	o, _ := newWhitenedMuon(windows)
	params, given, grads, slots := make([]float32, n), make([]float32, n), make([]float32, n), newSlots(o, n)
	draw(given, 1)
	allocations := testing.AllocsPerRun(10, func() {
		copy(grads, given)
		o.Step(params, grads, slots, 0, 1)
	})
	if allocations > factors*most {
		t.Errorf("a step allocates %v times for %d factors", allocations, factors)
	}
}

// BenchmarkWhitenedMuon updates the adapters of rank 8 of SmolLM2-135M.
func BenchmarkWhitenedMuon(b *testing.B) {
	const blocks, rank = 30, 8
	layers := [][2]int{{576, 576}, {576, 192}, {576, 192}, {576, 576}, {576, 1536}, {576, 1536}, {1536, 576}}
	var windows []Window
	n := 0
	for _, layer := range slices.Repeat(layers, blocks) {
		middle := n + rank*layer[0]
		end := middle + rank*layer[1]
		windows = append(windows,
			Window{Lo: n, Hi: middle, Name: "lora_kernel_a", Columns: rank},
			Window{Lo: middle, Hi: end, Name: "lora_kernel_b", Columns: layer[1]})
		n = end
	}
	o, _ := newWhitenedMuon(windows)
	params := make([]float32, n)
	grads := make([]float32, n)
	slots := newSlots(o, n)
	draw(grads, 1)
	for b.Loop() {
		o.Step(params, grads, slots, 1, 1) // each step leaves its direction as the next gradient
	}
}
