package kernel

// axis is one dimension of a convolution. Output o is a sum over taps k of
//
//	input o·stride + k·dilation - before, where there is one, times tap k
type axis struct {
	inputs, outputs  int
	taps             int
	stride, dilation int
	before           int
}

// span is a run of results along an axis that meet the same taps. For i in 0..n, result to+i·apart
// is a sum over t in 0..taps of
//
//	element from + i·step + t·turn, times tap first + t·next
type span struct {
	to, apart, n     int
	from, step, turn int
	taps             int // 0: the results are empty sums
	first, next      int
}

// join appends s, which has one result, to spans, or makes it part of the last one.
func join(spans []span, s span) []span {
	if len(spans) > 0 {
		last := &spans[len(spans)-1]
		if last.taps == s.taps && (s.taps == 0 || last.first == s.first) && last.to+last.n*last.apart == s.to {
			last.n++
			return spans
		}
	}
	return append(spans, s)
}

// forward appends the spans of all outputs, which are sums over inputs, k ascending.
func (a axis) forward(spans []span) []span {
	for o := range a.outputs {
		at := o*a.stride - a.before
		first := 0
		if at < 0 {
			first = (-at + a.dilation - 1) / a.dilation
		}
		end := 0
		if at < a.inputs {
			end = min(a.taps, (a.inputs-at+a.dilation-1)/a.dilation)
		}
		spans = join(spans, span{
			to: o, apart: 1, n: 1,
			from: at + first*a.dilation, step: a.stride, turn: a.dilation,
			taps: max(0, end-first), first: first, next: 1,
		})
	}
	return spans
}

// backward appends the spans of the gradients of all inputs, which are sums over the gradients
// of outputs, k descending.
func (a axis) backward(spans []span) []span {
	common := gcd(a.stride, a.dilation)
	for phase := range a.stride {
		begin := len(spans)
		for i := phase; i < a.inputs; i += a.stride {
			s := span{to: i, apart: a.stride, n: 1, step: 1, turn: a.dilation / common, next: -a.stride / common}
			for k := a.taps - 1; k >= 0; k-- {
				at := i + a.before - k*a.dilation
				if at < 0 || at%a.stride != 0 || at/a.stride >= a.outputs {
					continue
				}
				if s.taps == 0 {
					s.first, s.from = k, at/a.stride
				}
				s.taps++
			}
			spans = append(spans[:begin], join(spans[begin:], s)...)
		}
	}
	return spans
}

func gcd(a, b int) int {
	for b != 0 {
		a, b = b, a%b
	}
	return a
}
