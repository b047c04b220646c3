//! Indents compact JSON. With serde's own pretty printer, the serializer of every type would be
//! compiled twice.

pub fn pretty(json: &str) -> String {
    let mut text = String::with_capacity(2 * json.len());
    let (mut depth, mut is_quoted, mut is_escaped) = (0, false, false);
    let mut rest = json.chars().peekable();
    while let Some(letter) = rest.next() {
        if is_quoted {
            // Inside a string, copy everything. Only an unescaped quote ends the string.
            is_quoted = is_escaped || letter != '"';
            is_escaped = letter == '\\' && !is_escaped;
            text.push(letter);
            continue;
        }
        match letter {
            '{' | '[' => {
                text.push(letter);
                // An empty object or array stays on one line.
                if let Some(end) = rest.next_if(|next| matches!(next, '}' | ']')) {
                    text.push(end);
                } else {
                    depth += 1;
                    begin_line(&mut text, depth);
                }
            }
            '}' | ']' => {
                depth -= 1;
                begin_line(&mut text, depth);
                text.push(letter);
            }
            ',' => {
                text.push(letter);
                begin_line(&mut text, depth);
            }
            ':' => text.push_str(": "),
            _ => {
                is_quoted = letter == '"';
                text.push(letter);
            }
        }
    }
    text
}

fn begin_line(text: &mut String, depth: usize) {
    text.push('\n');
    text.extend(std::iter::repeat_n("  ", depth));
}

#[cfg(test)]
mod tests {
    use serde_json::json;

    use super::*;

    #[test]
    fn the_output_equals_that_of_serde_json() {
        let object = json!({
            "a \"quoted\" {name}\\": [1, -2.5, null, true, [], {}, [[]]],
            "empty": {}, "text": "a, b: [c]\\", "deep": { "er": [{ "x": "é\n" }] },
        });
        let expected = serde_json::to_string_pretty(&object).unwrap();
        assert_eq!(pretty(&object.to_string()), expected);
        assert_eq!(pretty("[]"), "[]");
    }
}
