//! Responses without `<i8>`: the forms that replace it, and that they are read back.

use std::collections::BTreeMap;

use serde::{Deserialize, Serialize};

use super::*;

fn written(i8: I8, value: impl Serialize) -> String {
    let mut out = Vec::new();
    to_response(&WithI8(i8, value), &mut out).unwrap();
    let text = String::from_utf8(out).unwrap();
    let (_, inner) = text.split_once("<param><value>").unwrap();
    inner.strip_suffix("</value></param></params></methodResponse>").unwrap().to_owned()
}

#[test]
fn integers_beyond_32_bits_are_written_as_the_i8_setting_allows() {
    let exact = 1_i64 << 53;
    for (number, narrow) in [
        (i64::from(i32::MAX), "<int>2147483647</int>"),
        (i64::from(i32::MIN), "<int>-2147483648</int>"),
        (i64::from(i32::MAX) + 1, "<double>2147483648.0</double>"),
        (i64::from(i32::MIN) - 1, "<double>-2147483649.0</double>"),
        (exact, "<double>9007199254740992.0</double>"),
        (exact + 1, "<string>9007199254740993</string>"),
        (-exact - 1, "<string>-9007199254740993</string>"),
        (i64::MAX, "<string>9223372036854775807</string>"),
        (i64::MIN, "<string>-9223372036854775808</string>"),
    ] {
        assert_eq!(written(I8::InFragments, number), narrow);
        assert_eq!(written(I8::Nowhere, number), narrow);
        // A fragment keeps the type that its author chose, unless `<i8>` is not allowed at all.
        let fragment = to_fragment(&Value::Int(number)).unwrap();
        assert_eq!(written(I8::Everywhere, number), fragment);
        assert_eq!(written(I8::InFragments, Fragment(&fragment)), fragment);
        assert_eq!(written(I8::Nowhere, Fragment(&fragment)), narrow);
        assert_eq!(decode::<(i64,)>(&call_with(&format!("<value>{narrow}</value>"))).unwrap(), (number,));
    }
}

#[test]
fn rewriting_i8_leaves_the_rest_of_a_fragment_unchanged() {
    let text = "<i8>5000000000</i8> & </i8><i8>";
    let inner = Value::Array(vec![Value::Int(1 << 40), text.into(), Value::Int(7), Value::Int(-(1 << 40))]);
    let value = Value::Struct([(text.to_owned(), inner), ("b".to_owned(), Value::Int(i64::MAX))].into());
    let fragment = to_fragment(&value).unwrap();
    let narrow = written(I8::Nowhere, [Fragment(&fragment), Fragment("<int>1</int>")]);
    let big = (1_i64 << 40) as f64;
    let inner = Value::Array(vec![Value::Double(big), text.into(), Value::Int(7), Value::Double(-big)]);
    let wanted = Value::Struct([(text.to_owned(), inner), ("b".to_owned(), i64::MAX.to_string().into())].into());
    assert_eq!(from_fragment(&narrow).unwrap(), Value::Array(vec![wanted, Value::Int(1)]));
}

#[test]
fn with_i8_applies_only_to_its_wrapped_value() {
    let long = 1_u64 << 40;
    let text = written(I8::Everywhere, (long, WithI8(I8::InFragments, (long, Some(long))), long));
    let (i8, double) = ("<value><i8>1099511627776</i8></value>", "<value><double>1099511627776.0</double></value>");
    let within = format!("<value><array><data>{double}{double}</data></array></value>");
    assert_eq!(text, format!("<array><data>{i8}{within}{i8}</data></array>"));
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Outer {
    count: u64,
    counts: BTreeMap<String, u64>,
    perhaps: Option<u64>,
    #[serde(flatten)]
    inner: Flat,
}

#[derive(Debug, Clone, PartialEq, Serialize, Deserialize)]
struct Flat {
    #[serde(deserialize_with = "any_u64")]
    always: u64,
    #[serde(default, skip_serializing_if = "Option::is_none", deserialize_with = "any_u64")]
    sometimes: Option<u64>,
}

#[test]
fn wide_integers_round_trip_in_flattened_structs() {
    for number in [0, 1 << 31, 1 << 53, (1 << 53) + 1, i64::MAX as u64] {
        for sometimes in [None, Some(number)] {
            let inner = Flat { always: number, sometimes };
            let outer = Outer { count: number, counts: [("a".into(), number)].into(), perhaps: sometimes, inner };
            for i8 in [I8::Everywhere, I8::InFragments, I8::Nowhere] {
                let mut out = Vec::new();
                to_response(&WithI8(i8, &outer), &mut out).unwrap();
                assert_eq!(from_response::<Outer>(&out, &Limits::default()).unwrap().unwrap(), outer, "{i8:?}");
            }
        }
    }
    for wrong in
        ["<int>-1</int>", "<double>0.5</double>", "<double>-2147483649.0</double>", "x", "<boolean>1</boolean>"]
    {
        let body = call_with(&format!(
            "<value><struct><member><name>always</name><value>{wrong}</value></member></struct></value>"
        ));
        assert!(decode::<(Flat,)>(&body).is_err(), "{wrong}");
    }
}

#[test]
fn only_a_number_that_is_sent_as_a_double_may_keep_its_point() {
    assert_eq!(u64::deserialize(string("2147483648.0")).unwrap(), 1 << 31);
    assert_eq!(any_u64::<_, u64>(string("9007199254740992.0")).unwrap(), 1 << 53);
    for text in ["2147483647.0", "9007199254740994.0", "2147483648.5", "2.14748e9", ".0"] {
        assert_eq!(without_point(text), text);
    }
}

#[test]
fn a_list_cursor_is_a_string_or_a_number() {
    for value in [string("2147483648"), Value::Int(1 << 31), Value::Double(2_147_483_648.0)] {
        assert_eq!(string_or_u64(value).unwrap().unwrap(), "2147483648");
    }
    assert_eq!(string_or_u64(Value::Nil).unwrap(), None);
    for value in [Value::Int(-1), Value::Double(0.5), Value::Boolean(true)] {
        assert_eq!(string_or_u64(value).unwrap_err().kind().code(), -32602);
    }
    assert_eq!(Shape::of(|probe| string_or_u64(probe)), Shape::Optional(Box::new(Shape::String)));
}
