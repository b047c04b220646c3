//! The lines of a node's trace, which later versions must still read.

use expect_test::expect;
use tribunal_machine::{Input, RequestId};
use tribunal_runtime::trace::line::{Bytes, Fingerprint, TraceInput, TraceLine, TraceStep};
use tribunal_single_decree::SingleDecree;

#[test]
fn a_line_is_read_back_as_it_was_written() {
    let request = Input::<SingleDecree>::Request {
        id: RequestId(7),
        request: 300,
    };
    let step = TraceLine::Step(TraceStep {
        input: TraceInput::of(&request),
        clock: 0,
        outputs: Fingerprint(255),
        state: None,
    });
    let text = serde_json::to_string(&step).unwrap();
    let expected = expect![[
        r#"{"step":{"input":{"request":{"id":7,"request":"ac02"}},"outputs":"00000000000000ff"}}"#
    ]];
    expected.assert_eq(&text);
    assert_eq!(serde_json::from_str::<TraceLine>(&text).unwrap(), step);
    for line in [
        TraceLine::Stop {},
        TraceLine::Handed(3),
        TraceLine::Leaves(vec![Fingerprint(1)]),
    ] {
        let text = serde_json::to_string(&line).unwrap();
        assert_eq!(serde_json::from_str::<TraceLine>(&text).unwrap(), line);
    }
    assert!(serde_json::from_str::<Bytes>("\"abc\"").is_err());
}
