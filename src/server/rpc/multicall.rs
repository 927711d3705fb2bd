//! `system.multicall`: several calls in one request. The node decodes them all, runs them (`service::batches`), and
//! returns the results together.
//!
//! If every call is valid and names its method first, as nodes and most clients do, the calls are decoded directly from
//! the XML. Otherwise they are decoded again as untyped values, so that each invalid call gets its own fault and the
//! others run.

use std::borrow::Cow;
use std::marker::PhantomData;
use std::{fmt, mem};

use serde::de::{DeserializeSeed, Deserializer, Error as _, MapAccess, SeqAccess, Visitor};
use serde::{Deserialize, Serialize, forward_to_deserialize_any};
use synod_api::txn::TxnMethods;
use synod_protocol::acl::{Space, Use};
use synod_xmlrpc::{self as xmlrpc, ArrayResponse, Call, Fault, I8, Value};

use super::methods::{self, InOnePass, Method, Request};
use super::record::RecordMethods;
use super::run::{MethodResult, cannot_encode};

/// The limits of one `system.multicall`.
#[derive(Clone, Copy, Debug, PartialEq, Eq)]
pub(super) struct Limits {
    /// The maximum number of calls. A longer multicall is rejected as a whole. Default 1,000.
    pub(super) calls: usize,
    /// The maximum total size of the results; faults, which are short, do not count. A result that would exceed it is
    /// omitted. Default 4 MiB. See also [`Budget`](super::budget::Budget).
    pub(super) output_bytes: usize,
    /// The maximum number of remote reads in flight: see [`OneCall::fetches_values`]. Default 16.
    pub(super) fetches: usize,
}

impl Default for Limits {
    fn default() -> Self {
        Self { calls: 1_000, output_bytes: 4 << 20, fetches: 16 }
    }
}

/// Decodes the calls of a multicall. `text` is the whole request, and `call` is a parser that has already consumed the
/// method name.
pub(super) fn read(
    call: Call<'_>,
    text: &str,
    limits: &xmlrpc::Limits,
    max_calls: usize,
) -> Result<Vec<Result<OneCall, Fault>>, Fault> {
    let Ok(calls) = call.params_seed(Calls) else {
        return from_values(Call::parse(text, limits)?.params()?, max_calls);
    };
    check_call_count(max_calls, calls)
}

/// Reads the calls of a multicall from its parameters.
pub(super) fn from_values(params: Vec<Value>, max_calls: usize) -> Result<Vec<Result<OneCall, Fault>>, Fault> {
    let (calls,): (Vec<Value>,) = xmlrpc::from_params(params, PhantomData)?;
    check_call_count(max_calls, calls.into_iter().map(call_from_value).collect())
}

fn check_call_count<T>(max_calls: usize, calls: Vec<T>) -> Result<Vec<T>, Fault> {
    if calls.len() > max_calls {
        let string = format!("more than {max_calls} calls in a multicall; nothing was done");
        return Err(Fault { code: -32602, string });
    }
    Ok(calls)
}

/// Writes the results in order. Each is fetched lazily and dropped once written, so the size of the response is
/// bounded.
pub(super) fn write(
    results: impl Iterator<Item = (I8, MethodResult)>,
    output_bytes: usize,
    out: &mut Vec<u8>,
) -> Result<(), Fault> {
    let mut response = ArrayResponse::begin(out);
    let mut remaining = output_bytes;
    for (i8, result) in results {
        let fault = match result {
            Ok(result) => match result.push(i8, remaining, &mut response) {
                Ok(Some(taken)) => {
                    remaining -= taken;
                    continue;
                }
                Ok(None) => result_omitted(output_bytes),
                Err(error) => cannot_encode(error),
            },
            Err(fault) => fault,
        };
        response.push(&Failed { code: fault.code, string: xml_safe(&fault) }).map_err(cannot_encode)?;
    }
    response.end();
    Ok(())
}

/// The fault that replaces a result which does not fit into the response. It is an internal error instead of a definite
/// fault, because the call did take effect.
pub(super) fn result_omitted(output_bytes: usize) -> Fault {
    let string = format!(
        "the call was executed, but its result was omitted: the results of a multicall are limited to {output_bytes} \
         bytes in total; send fewer calls at once"
    );
    Fault { code: -32603, string }
}

/// Replaces the characters that XML cannot contain, so that every fault can be sent.
fn xml_safe(fault: &Fault) -> Cow<'_, str> {
    let is_illegal = |c: char| (c < ' ' && !matches!(c, '\t' | '\n' | '\r')) || matches!(c, '\u{fffe}' | '\u{ffff}');
    if fault.string.contains(is_illegal) {
        Cow::Owned(fault.string.replace(is_illegal, "\u{fffd}"))
    } else {
        Cow::Borrowed(&fault.string)
    }
}

/// A fault in place of a result.
#[derive(Debug, Serialize)]
struct Failed<'a> {
    #[serde(rename = "faultCode")]
    code: i32,
    #[serde(rename = "faultString")]
    string: Cow<'a, str>,
}

/// One call of a multicall, with its arguments.
pub(super) struct OneCall {
    pub(super) method: &'static Method,
    pub(super) request: Request,
    /// The member `independent`. One call that has it waives the order of the whole multicall.
    pub(super) is_independent: bool,
}

impl OneCall {
    /// Whether the call may fetch stored values from other nodes. The fetched values are allocated before the multicall's
    /// budget can account for them.
    pub(super) fn fetches_values(&self) -> bool {
        match &self.request {
            Request::Call(methods::Call::TxnMethods(TxnMethods::Transact(txn))) => txn.has_gets(),
            Request::Call(call @ (methods::Call::RegisterMethods(_) | methods::Call::OverlayMethods(_))) => {
                // Flooding lookups do not count as fetches. Fetches run in consecutive groups, and a flooding lookup
                // that finds nothing takes the whole timeout, so every group would be delayed by that much.
                let is_remote = |space| matches!(space, Space::Register | Space::Dht | Space::Index);
                call.objects().iter().flatten().any(|object| object.usage == Use::Read && is_remote(object.space))
            }
            // Each check fetches the records of all nodes.
            Request::Call(methods::Call::RecordMethods(RecordMethods::Check(_))) => true,
            _ => false,
        }
    }
}

/// Reads a call from an untyped value. An invalid call gets its own fault.
fn call_from_value(mut call: Value) -> Result<OneCall, Fault> {
    let invalid = |text: &str| Fault { code: -32600, string: text.to_owned() };
    let Value::Struct(members) = &mut call else {
        return Err(invalid("a call in a multicall is not a struct"));
    };
    let name = match &mut members.remove("methodName") {
        Some(Value::String(name)) => mem::take(name),
        Some(_) => return Err(invalid("the methodName of a call in a multicall is not a string")),
        None => {
            return Err(Fault { code: -32601, string: "a call in a multicall has no methodName".to_owned() });
        }
    };
    let params = match &mut members.remove("params") {
        Some(Value::Array(params)) => mem::take(params),
        None => Vec::new(),
        Some(_) => return Err(invalid("the params of a call in a multicall are not an array")),
    };
    let is_independent = match members.get("independent") {
        Some(Value::Boolean(is_independent)) => *is_independent,
        None => false,
        Some(_) => return Err(invalid("the member independent of a call in a multicall is not a boolean")),
    };
    let method = Method::known(&name)?;
    if method.is_multicall() {
        return Err(Fault { code: -32603, string: "multicalls cannot be nested".to_owned() });
    }
    let request = method.read_values(params)?;
    Ok(OneCall { method, request, is_independent })
}

/// Decodes the array of calls directly from the XML text. On this fast path, one invalid call fails the whole decoding.
struct Calls;

impl<'de> DeserializeSeed<'de> for Calls {
    type Value = Vec<Result<OneCall, Fault>>;

    fn deserialize<D: Deserializer<'de>>(self, params: D) -> Result<Self::Value, D::Error> {
        let (calls,): (Vec<OneCall>,) = Deserialize::deserialize(params)?;
        Ok(calls.into_iter().map(Ok).collect())
    }
}

impl<'de> Deserialize<'de> for OneCall {
    fn deserialize<D: Deserializer<'de>>(deserializer: D) -> Result<Self, D::Error> {
        struct CallVisitor;
        impl<'de> Visitor<'de> for CallVisitor {
            type Value = OneCall;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("a struct of methodName and params")
            }

            fn visit_map<A: MapAccess<'de>>(self, mut members: A) -> Result<OneCall, A::Error> {
                let again = || A::Error::custom("needs untyped decoding");
                if members.next_key()? != Some("methodName") {
                    return Err(again());
                }
                let method = Method::named(members.next_value()?).ok_or_else(again)?;
                if members.next_key()? != Some("params") {
                    return Err(again());
                }
                let request = members.next_value_seed(ArrayArguments(method))?;
                let mut is_independent = false;
                while let Some(name) = members.next_key::<&str>()? {
                    is_independent = if name == "independent" { members.next_value()? } else { return Err(again()) };
                }
                Ok(OneCall { method, request, is_independent })
            }
        }
        deserializer.deserialize_map(CallVisitor)
    }
}

/// Reads the arguments of one method from an array, whose end is the end of the parameters.
struct ArrayArguments(&'static Method);

impl<'de> DeserializeSeed<'de> for ArrayArguments {
    type Value = Request;

    fn deserialize<D: Deserializer<'de>>(self, params: D) -> Result<Request, D::Error> {
        struct ParamsVisitor(&'static Method);
        impl<'de> Visitor<'de> for ParamsVisitor {
            type Value = Request;

            fn expecting(&self, f: &mut fmt::Formatter<'_>) -> fmt::Result {
                f.write_str("an array of parameters")
            }

            fn visit_seq<A: SeqAccess<'de>>(self, items: A) -> Result<Request, A::Error> {
                InOnePass(self.0).deserialize(Arguments(items))
            }
        }
        params.deserialize_seq(ParamsVisitor(self.0))
    }
}

/// The arguments of one method from an array. As in a single call, optional ones may be missing at the end.
struct Arguments<A>(A);

impl<'de, A: SeqAccess<'de>> Deserializer<'de> for Arguments<A> {
    type Error = A::Error;

    fn deserialize_any<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, A::Error> {
        visitor.visit_seq(self.0)
    }

    fn deserialize_tuple<V: Visitor<'de>>(self, len: usize, visitor: V) -> Result<V::Value, A::Error> {
        visitor.visit_seq(Padded { items: self.0, left: len })
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf option unit unit_struct
        newtype_struct seq tuple_struct map struct enum identifier ignored_any
    }
}

/// Yields exactly `left` arguments, padding the array with [`Missing`].
struct Padded<A> {
    items: A,
    left: usize,
}

impl<'de, A: SeqAccess<'de>> SeqAccess<'de> for Padded<A> {
    type Error = A::Error;

    /// Not inlined, so that there is one copy per type instead of one per parameter of each method.
    #[inline(never)]
    fn next_element_seed<S: DeserializeSeed<'de>>(&mut self, seed: S) -> Result<Option<S::Value>, A::Error> {
        let Some(left) = self.left.checked_sub(1) else { return Ok(None) };
        self.left = left;
        let mut seed = Some(seed);
        let element = self.items.next_element_seed(BorrowedSeed(&mut seed))?;
        match (element, seed) {
            (None, Some(seed)) => seed.deserialize(Missing(PhantomData)).map(Some),
            (element, _) => Ok(element),
        }
    }
}

/// A borrowed `DeserializeSeed`. If the sequence has no further element, the seed is not consumed, and its owner can
/// still use it.
struct BorrowedSeed<'a, S>(&'a mut Option<S>);

impl<'de, S: DeserializeSeed<'de>> DeserializeSeed<'de> for BorrowedSeed<'_, S> {
    type Value = S::Value;

    fn deserialize<D: Deserializer<'de>>(self, item: D) -> Result<S::Value, D::Error> {
        self.0.take().ok_or_else(|| D::Error::custom("an argument is read once"))?.deserialize(item)
    }
}

/// A missing argument: `None` for an option, an error for any other type.
struct Missing<E>(PhantomData<E>);

impl<'de, E: serde::de::Error> Deserializer<'de> for Missing<E> {
    type Error = E;

    fn deserialize_any<V: Visitor<'de>>(self, _: V) -> Result<V::Value, E> {
        Err(E::custom("needs untyped decoding"))
    }

    fn deserialize_option<V: Visitor<'de>>(self, visitor: V) -> Result<V::Value, E> {
        visitor.visit_none()
    }

    fn deserialize_newtype_struct<V: Visitor<'de>>(self, _: &'static str, visitor: V) -> Result<V::Value, E> {
        visitor.visit_newtype_struct(self)
    }

    forward_to_deserialize_any! {
        bool i8 i16 i32 i64 i128 u8 u16 u32 u64 u128 f32 f64 char str string bytes byte_buf unit unit_struct
        seq tuple tuple_struct map struct enum identifier ignored_any
    }
}

#[cfg(test)]
mod tests {
    use std::assert_matches;

    use synod_api::calls::WriteOptions;
    use synod_xmlrpc::from_response;

    use super::*;

    fn respond(results: Vec<Result<Value, Fault>>, output_bytes: usize) -> Vec<Value> {
        let mut out = Vec::new();
        let results = results.into_iter().map(|result| (I8::Everywhere, result.map(|value| Box::new(value) as _)));
        write(results, output_bytes, &mut out).unwrap();
        from_response::<Vec<Value>>(&out, &xmlrpc::Limits::default()).unwrap().unwrap()
    }

    fn code(item: &Value) -> &Value {
        match item {
            Value::Struct(fault) if fault.len() == 2 => &fault["faultCode"],
            other => panic!("not a fault: {other:?}"),
        }
    }

    fn success(value: Value) -> Value {
        Value::Array(vec![value])
    }

    #[test]
    fn multicall_omits_only_results_that_exceed_the_size_limit() {
        let long = || Value::from("x".repeat(100));
        let results = || vec![Ok(1.into()), Ok(long()), Ok(2.into()), Ok(long()), Ok(3.into())];
        assert_eq!(respond(results(), usize::MAX).len(), 5);
        // An encoded number takes about 70 bytes and the long string about 170, so only some results fit into this
        // limit.
        let found = respond(results(), 450);
        let rest = [&found[0], &found[1], &found[2], &found[4]];
        assert_eq!(rest, [&success(1.into()), &success(long()), &success(2.into()), &success(3.into())]);
        assert_eq!(code(&found[3]), &Value::Int(-32603));
        let found = respond(results(), 230);
        assert_eq!([&found[0], &found[2], &found[4]], [&success(1.into()), &success(2.into()), &success(3.into())]);
        assert_eq!([code(&found[1]), code(&found[3])], [&Value::Int(-32603); 2]);
        assert_eq!(respond(results(), 0).iter().map(code).collect::<Vec<_>>(), [&Value::Int(-32603); 5]);
    }

    /// A multicall of two puts with these arguments.
    fn text(first: impl Serialize, second: impl Serialize) -> String {
        #[derive(Serialize)]
        struct Put<P> {
            #[serde(rename = "methodName")]
            method: &'static str,
            params: P,
        }
        let (first, second) = (Put { method: "kv.put", params: first }, Put { method: "kv.put", params: second });
        let mut out = Vec::new();
        xmlrpc::to_call("system.multicall", &((first, second),), &mut out).unwrap();
        String::from_utf8(out).unwrap()
    }

    #[test]
    fn typed_decoding_accepts_calls_with_and_without_options() {
        let options = || WriteOptions { deadline_ms: Some(7), ..WriteOptions::default() };
        let read_typed = |text: &str| Call::parse(text, &xmlrpc::Limits::default()).unwrap().params_seed(Calls);
        let read = read_typed(&text(("a", 1), ("b", "two", options()))).unwrap();
        let read: Vec<String> = read.into_iter().map(|call| format!("{:?}", call.unwrap().request)).collect();
        assert!(read[0].contains("\"a\"") && read[0].contains("deadline_ms: None"), "{}", read[0]);
        assert!(read[1].contains("\"b\"") && read[1].contains("deadline_ms: Some(7)"), "{}", read[1]);
        // With one argument too few or too many, the untyped fallback fails only that call.
        for odd in [text(("a",), ("b", 2)), text(("a", 1, options(), 4), ("b", 2))] {
            assert!(read_typed(&odd).is_err(), "{odd}");
            let limits = xmlrpc::Limits::default();
            let again = read_with_fallback(&odd, &limits);
            assert_eq!(again.iter().map(Result::is_ok).collect::<Vec<_>>(), [false, true]);
        }
    }

    #[test]
    fn a_check_of_the_lab_counts_as_a_fetch() {
        let call = |name: &str| serde_json::json!({ "methodName": name, "params": [] });
        let mut out = Vec::new();
        xmlrpc::to_call("system.multicall", &(["lab.check", "synod.version"].map(call),), &mut out).unwrap();
        let calls = read_with_fallback(&String::from_utf8(out).unwrap(), &xmlrpc::Limits::default());
        assert_eq!(Vec::from_iter(calls.into_iter().map(|call| call.unwrap().fetches_values())), [true, false]);
    }

    fn read_with_fallback(text: &str, limits: &xmlrpc::Limits) -> Vec<Result<OneCall, Fault>> {
        read(Call::parse(text, limits).unwrap(), text, limits, 10).unwrap()
    }

    #[test]
    fn unencodable_result_fails_only_its_call() {
        let odd = Fault { code: 7, string: "a\u{1}b\u{ffff}".to_owned() };
        let deep = (0..63).fold(Value::Int(1), |inner, _| Value::Array(vec![inner]));
        let found = respond(vec![Ok(Value::Nil), Ok(Value::Double(f64::NAN)), Ok(deep), Err(odd), Ok(1.into())], 1000);
        assert_eq!(
            found[..4].iter().map(code).collect::<Vec<_>>(),
            [-32603, -32603, -32603, 7].map(Value::Int).each_ref()
        );
        assert_matches!(&found[3], Value::Struct(fault) if fault["faultString"] == "a\u{fffd}b\u{fffd}".into());
        assert_eq!(found[4], success(1.into()));
    }
}
