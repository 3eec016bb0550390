package exact

// leastFall is the number of powers of two by which any sum may shrink from one step to the next without a retry.
const leastFall = 4

// Slack returns by how many powers of two a grid may exceed the exponent seen, if the largest of a sum's terms has to
// keep some bits. A sum of very many terms keeps fewer, so that the grids of [Commit] are never coarse.
func Slack(terms, keptBits int) int { return max(Bits(terms)-keptBits, headroom+leastFall) }

// Coarse reports whether some grid exceeds the exponent seen by more than the slack. The sum is then exact, but its
// terms have lost too many bits, as they do after one huge gradient. No grid is coarse for a tensor of zeros.
func Coarse(exps, seen []int16, slack int) bool {
	mustMatch(exps, seen)
	for i, s := range seen {
		if isCoarse(exps[i], s, slack) {
			return true
		}
	}
	return false
}

// Lower sets the exponent of each coarse grid to the one seen, for the retry of an attempt.
func Lower(exps, seen []int16, slack int) {
	mustMatch(exps, seen)
	for i, s := range seen {
		if isCoarse(exps[i], s, slack) {
			exps[i] = s
		}
	}
}

func isCoarse(e, seen int16, slack int) bool { return seen != None && int(e)-int(seen) > slack }
