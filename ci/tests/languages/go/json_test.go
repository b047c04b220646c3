// The helper reads and writes JSON as encoding/json does, except where that would lose something.
package conformance

import (
	"encoding/json"
	"math"
	"math/big"
	"net/netip"
	"reflect"
	"strings"
	"testing"
	"time"

	"tribunaltest/tribunal"
)

type Base struct{ ID int }

type twin struct{ ID int }

type Chain struct {
	*Chain
	Next *Chain
}

type shadowing struct {
	Base
	ID *int
}

type tagged struct {
	Quoted  int64  `json:"quoted,string"`
	Empty   int    `json:"empty,omitempty"`
	Zero    []int  `json:"zero,omitzero"`
	Skipped func() `json:"-"`
}

type floats struct {
	Boxed  any
	ByName map[string][]*float64
	Short  float32
}

func assertAsUsual[T any](t *testing.T, text string) {
	t.Helper()
	var usual, ours T
	if err := json.Unmarshal([]byte(text), &usual); err != nil {
		t.Fatal(err)
	}
	if err := tribunal.Unmarshal([]byte(text), &ours); err != nil || !reflect.DeepEqual(ours, usual) {
		t.Errorf("read %+v, expected %+v: %v", ours, usual, err)
	}

	expected, _ := json.Marshal(usual)
	assertWrites(t, usual, string(expected))
}

func assertWrites(t *testing.T, value any, expected string) {
	t.Helper()
	if text, err := tribunal.Marshal(value); err != nil || string(text) != expected {
		t.Errorf("wrote %s, expected %s: %v", text, expected, err)
	}
}

func assertReads[T any](t *testing.T, text string, expected T) {
	t.Helper()
	var value T
	if err := tribunal.Unmarshal([]byte(text), &value); err != nil || !reflect.DeepEqual(value, expected) {
		t.Errorf("read %#v, expected %#v: %v", value, expected, err)
	}
}

func assertMisfit[T any](t *testing.T, text string) {
	t.Helper()
	if err := tribunal.Unmarshal([]byte(text), new(T)); err == nil {
		t.Errorf("%s was accepted", text)
	}
}

func TestFieldsAndTagsMeanTheUsual(t *testing.T) {
	assertAsUsual[struct{ *Base }](t, `{"id":3}`)
	assertAsUsual[struct{ *Base }](t, `{}`)
	assertAsUsual[struct{ twin }](t, `{"id":3,"other":null}`)
	assertAsUsual[shadowing](t, `{"id":3}`)
	assertAsUsual[shadowing](t, `{"id":null}`)
	assertAsUsual[Chain](t, `{"next":{}}`)
	assertAsUsual[tagged](t, `{"quoted":"12"}`)
	assertAsUsual[struct{ ID, Id int }](t, `{"ID":1,"Id":2}`)
	assertAsUsual[[]byte](t, `"aGk="`)
	assertAsUsual[[]json.Number](t, `[12,0.12345678901234567890123]`)
	assertAsUsual[json.RawMessage](t, `{"b":1,"a":null}`)
	assertAsUsual[map[netip.Addr]time.Time](t, `{"10.0.0.1":"2001-02-03T04:05:06Z"}`)
	assertAsUsual[uint64](t, `18446744073709551615`)
}

func TestNumbersStayExact(t *testing.T) {
	wide := new(big.Int).Lsh(big.NewInt(1), 70)
	assertReads(t, `{"a":[3.0,0.5,"1e3",`+wide.String()+`]}`, map[string]any{"a": []any{int64(3), 0.5, "1e3", wide}})
	assertReads(t, `[3.0,1e3]`, []int{3, 1000})
	assertReads(t, `1.70319e+38`, 1.70319e+38)
	assertWrites(t, []any{struct{ N big.Int }{*wide}}, `[{"N":`+wide.String()+`}]`)
}

func TestNonFiniteNumbersFitEveryFloat(t *testing.T) {
	for _, name := range []string{"NaN", "Infinity", "-Infinity"} {
		text := strings.ReplaceAll(`{"Boxed":[X,"X"],"ByName":{"a":[X,0.1,null]},"Short":X}`, "X", name)
		var value floats
		if err := tribunal.Unmarshal([]byte(text), &value); err != nil {
			t.Fatal(err)
		}

		// The second time shows that the first has left the value alone.
		assertWrites(t, &value, text)
		assertWrites(t, &value, text)
	}
}

func TestNilIsEmpty(t *testing.T) {
	assertWrites(t, []any{[]int(nil), floats{}}, `[[],{"Boxed":null,"ByName":{},"Short":0}]`)
}

func TestUnmarshalLosesNothing(t *testing.T) {
	assertMisfit[struct{ *Base }](t, `{"id":null}`)
	assertMisfit[tagged](t, `{"empty":null}`)
	assertMisfit[map[string][]int](t, `{"a":[null]}`)
	assertMisfit[*[2]int](t, `[1,2,3]`)
	assertMisfit[struct{ id int }](t, `{"id":3}`)
	assertMisfit[int](t, `NaN`)
	assertMisfit[string](t, `NaN`)
	assertMisfit[json.Number](t, `NaN`)
	assertMisfit[json.RawMessage](t, `[NaN]`)
}

func TestMarshalLosesNothing(t *testing.T) {
	type twins struct {
		Base
		twin
	}
	cycle := &Chain{}
	cycle.Next = cycle

	for words, value := range map[string]any{
		"not exported":       struct{ id int }{},
		"twice":              twins{},
		"may be rounded":     []float64{1 << 53},
		`"\xfe" is no UTF-8`: "\xfe",
		`"\xff" is no UTF-8`: map[string]int{"\xff": 1},
		"make them pointers": map[string]big.Int{"a": *big.NewInt(1)},
		"too deeply":         cycle,
		"reserved":           []any{math.NaN(), "1.70319e+38"},
		"unsupported type":   map[float64]int{math.NaN(): 1},
	} {
		if text, err := tribunal.Marshal(value); err == nil || !strings.Contains(err.Error(), words) {
			t.Errorf("wrote %s, expected %q: %v", text, words, err)
		}
	}
}
