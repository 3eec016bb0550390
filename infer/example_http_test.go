package infer_test

import (
	"encoding/json"
	"fmt"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"

	"github.com/dlnode/dlnode/infer"
)

// priceHandler answers a JSON object of column values with the predicted price. All requests share one model.
func priceHandler(model *infer.Model) http.HandlerFunc {
	return func(w http.ResponseWriter, r *http.Request) {
		var row infer.Row
		if err := json.NewDecoder(http.MaxBytesReader(w, r.Body, 1<<20)).Decode(&row); err != nil {
			http.Error(w, err.Error(), http.StatusBadRequest)
			return
		}
		p, err := model.Predict(r.Context(), row)
		if err != nil {
			http.Error(w, err.Error(), http.StatusUnprocessableEntity)
			return
		}
		w.Header().Set("Content-Type", "application/json")
		json.NewEncoder(w).Encode(map[string]any{"price": p.Values[0], "warnings": p.Warnings})
	}
}

func Example_httpHandler() {
	model, err := infer.Load("runs/houses")
	if err != nil {
		log.Fatal(err)
	}
	handler := priceHandler(model) // a server calls http.ListenAndServe(address, handler)

	for _, body := range []string{`{"rooms": 3, "town": "Bonn"}`, `{"rooms": "many", "town": "Bonn"}`} {
		response := httptest.NewRecorder()
		handler(response, httptest.NewRequest("POST", "/", strings.NewReader(body)))
		fmt.Print(response.Code, " ", response.Body)
	}
	// Output:
	// 200 {"price":270000.06,"warnings":null}
	// 422 column rooms: "many" is not a number
}
