package step

import (
	"encoding/json"
	"testing"
)

// Nodes of different builds exchange attempts, and name them by a hash of this text.
func TestTheWireFormatOfAnAttempt(t *testing.T) {
	a := Attempt{
		Transition: 1, Retries: 2, Kind: Update, Step: 3, GradExps: []int16{4}, ScalarExps: []int16{5}, NonfiniteRetries: 6, FaultRetries: 7,
		Overflow:   &Overflow{[]int16{8}, []int16{9}, []int16{10}, []int16{11}},
		Dispute:    &Dispute{Evaluate, 12, false, []claim{{13, 14, 15}}, false, nil},
		SpotChecks: []int{16},
	}
	for _, tt := range []struct {
		a    Attempt
		want string
	}{
		{a, `{"Transition":1,"Repeat":2,"Kind":"update","Step":3,"Grad":[4],"Scalar":[5],"Rotation":6,"Doubts":7,` +
			`"Raised":{"Grad":[8],"Scalar":[9],"GradSeen":[10],"ScalarSeen":[11]},"Dispute":{"Kind":"evaluate","Microbatch":12,"Claims":[{"Rank":13,"Microbatch":14,"Digest":15}]}}`},
		{Attempt{Kind: Finish}, `{"Transition":0,"Repeat":0,"Kind":"finish","Step":0,"Grad":null,"Scalar":null,"Rotation":0,"Doubts":0}`},
	} {
		if got, err := json.Marshal(tt.a); err != nil || string(got) != tt.want {
			t.Errorf("got  %s (%v)\nwant %s", got, err, tt.want)
		}
	}
}
