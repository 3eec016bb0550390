package chat

// A sample has the tokens of a chat up to its last label:
//
//	tokens   <user> Hi  <end> <assistant> Hello <end>
//	x        <user> Hi  <end> <assistant> Hello -1    -1
//	y        -1     -1  -1    Hello       <end> -1    -1

// padding is dataset.Padding.
const padding = -1

// Fill writes the sample of a chat and returns its number of labels.
func Fill(x, y []float32, ids []int32, answers []Span) (labels int) {
	for t := range x {
		x[t], y[t] = padding, padding
	}
	read := 0
	for _, a := range answers {
		for t := max(1, a.Lo); t < min(a.Hi, len(x)); t++ {
			y[t-1], labels, read = float32(ids[t]), labels+1, t
		}
	}
	for t, id := range ids[:read] {
		x[t] = float32(id)
	}
	return labels
}

// Turn is an answer of a sample, with all tokens before it.
type Turn struct{ Prompt, Answer []int32 }

// Turns returns the answers of a sample that [Fill] wrote.
func Turns(x, y []float32) (turns []Turn) {
	var prompt, answer []int32
	for t := 0; t < len(x) && x[t] != padding; t++ {
		prompt = append(prompt, int32(x[t]))
		if y[t] == padding {
			continue
		}
		answer = append(answer, int32(y[t]))
		if t+1 == len(y) || y[t+1] == padding {
			n := len(prompt) + 1 - len(answer)
			turns, answer = append(turns, Turn{prompt[:n:n], answer}), nil
		}
	}
	return turns
}
