package family

import (
	"cmp"
	"math"
	"path"
	"slices"
)

// maxTwinDistance is the distance from another token within which a token counts as untrained, relative to the root mean square distance
// of all tokens from their mean. Tokens that never occur in training get the same gradients, so weight decay makes them alike. The
// template's tokens have 0.03 or less in SmolLM2-135M and 0.16 or more in its Instruct model; frequent tokens have more than 0.4.
const maxTwinDistance = 0.07

// UntrainedTokens returns those of some tokens that a language model can't tell from another token, in its embedding or in its output
// projection. weightsPath is the model's weights file.
func (m *Model) UntrainedTokens(weightsPath string, tokens []int32) (ids []int, err error) {
	err = withFile(weightsPath, func(f tensorFile) error {
		if err := m.match(f); err != nil {
			return err
		}
		for _, t := range m.Tensors {
			found, ok := f.Find(cmp.Or(t.From, t.Name))
			if !ok || len(t.Ours) == 0 || len(found.Shape) != 2 || !hasTokenRows(t.Ours[0]) {
				continue
			}
			table, err := f.Read(found)
			if err != nil {
				return err
			}
			ids = append(ids, withTwins(table, found.Shape[1], tokens)...)
		}
		return nil
	})
	slices.Sort(ids)
	return slices.Compact(ids), err
}

// hasTokenRows reports whether the published form of one of our tensors has a row for each token.
func hasTokenRows(ours string) bool {
	layer := path.Base(path.Dir(ours))
	return ours == "lm_head/kernel" || path.Base(ours) == "embeddings" && layer != "position_embedding"
}

// withTwins returns the tokens whose rows of a table [vocabulary, d] are within maxTwinDistance of another row.
func withTwins(table []float32, d int, tokens []int32) (ids []int) {
	rows := slices.Collect(slices.Chunk(table, d))
	mean, variance := make([]float32, d), 0.0
	for _, row := range rows {
		for k, v := range row {
			mean[k] += v / float32(len(rows))
		}
	}
	for _, row := range rows {
		variance += squaredDistance(row, mean, math.Inf(1)) / float64(len(rows))
	}
	limit := maxTwinDistance * maxTwinDistance * variance
	for _, token := range tokens {
		id := int(token)
		for other := 0; other < len(rows) && id < len(rows); other++ {
			if other != id && squaredDistance(rows[id], rows[other], limit) <= limit {
				ids = append(ids, id)
				break
			}
		}
	}
	return ids
}

// squaredDistance stops adding once the sum exceeds limit.
func squaredDistance(a, b []float32, limit float64) (sum float64) {
	for k, v := range a {
		d := float64(v - b[k])
		if sum += float64(d * d); sum > limit {
			break
		}
	}
	return sum
}
