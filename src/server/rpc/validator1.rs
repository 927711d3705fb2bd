//! The eight methods of validator1, an old conformance suite for XML-RPC implementations. Each takes structured values
//! and returns a result that depends on decoding them correctly.

use std::collections::BTreeMap;
use std::sync::Arc;

use synod_api::method::{method, methods};
use synod_protocol::faults::BAD_OPTION;
use synod_protocol::types;
use synod_protocol::values::holds_nil;
use synod_xmlrpc::{Bytes, DateTime, Fault, Value, to_fragment};

use super::run::cannot_encode;
use crate::methods::{Caller, Method, Plan};
use crate::rpc::handle::Handle;

methods! {
    /// The methods of the validator1 suite.
    ValidatorMethods:
        ArrayOfStructs, CountTheEntities, EasyStruct, EchoStruct, ManyTypes, ModerateSizeArray, NestedStruct,
        SimpleStructReturn
}

type Members = BTreeMap<String, Value>;

/// The result of a test, in the types that its caller used.
type TestResult = Result<Plan<types::Value>, Fault>;

fn answer(value: impl Into<Value>) -> TestResult {
    let value = value.into();
    if holds_nil(&value) {
        let string = "the value contains nil, which standard clients cannot read".to_owned();
        return Err(Fault { code: -32602, string });
    }
    Ok(Plan::Answer(Ok(types::Value::new(&to_fragment(&value).map_err(cannot_encode)?))))
}

/// Implements the methods of the tests.
macro_rules! tests {
    ($($Test:ident($($field:ident),+) $run:expr;)+) => {$(
        impl Method for $Test {
            type Node = Arc<Handle>;

            fn start(self, _: &Arc<Handle>, _: &Caller<'_>) -> TestResult {
                let Self { $($field),+ } = self;
                answer($run)
            }
        }
    )+};
}

tests! {
    ArrayOfStructs(array) sum_of_curlies(&array)?;
    CountTheEntities(text) count_the_entities(&text);
    EasyStruct(value) sum_of_stooges(&value)?;
    EchoStruct(value) Value::Struct(value);
    ManyTypes(number, boolean, string, double, date, bytes) Value::Array(
        [number.into(), boolean.into(), string.into(), double.into(), date.into(), bytes.into()].into()
    );
    ModerateSizeArray(array) first_and_last(&array)?;
    NestedStruct(calendar) first_of_april(&calendar)?;
    SimpleStructReturn(number) multiples(number)?;
}

method! {
    /// Returns the sum of all members named curly. Part of the validator1 suite.
    lab public "validator1.arrayOfStructsTest" as ArrayOfStructs(array: Vec<Value>) -> types::Value as "int"
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Counts each of the five characters that XML escapes. Part of the validator1 suite.
    lab public "validator1.countTheEntities" as CountTheEntities(text: String) -> types::Value
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the sum of the members moe, larry and curly. Part of the validator1 suite.
    lab public "validator1.easyStructTest" as EasyStruct(value: Members) -> types::Value as "int"
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the struct. Part of the validator1 suite.
    lab public "validator1.echoStructTest" as EchoStruct(value: Members) -> types::Value
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the six values in an array. Part of the validator1 suite.
    lab public "validator1.manyTypesTest" as ManyTypes(
        number: i64, boolean: bool, string: String, double: f64, date: DateTime, bytes: Bytes
    ) -> types::Value as "array"
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Concatenates the first and the last string. Part of the validator1 suite.
    lab public "validator1.moderateSizeArrayCheck" as ModerateSizeArray(array: Vec<Value>) -> types::Value as "string"
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the sum of moe, larry and curly for 2000-04-01 in a calendar of nested structs. Part of the validator1
    /// suite.
    lab public "validator1.nestedStructTest" as NestedStruct(calendar: Members) -> types::Value as "int"
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

method! {
    /// Returns the number times 10, 100 and 1000. Part of the validator1 suite.
    lab public "validator1.simpleStructReturnTest" as SimpleStructReturn(number: i64) -> types::Value
    where uses(Process), batch(Shared), runs(Bounded), result(Whole)
}

fn sum_of_curlies(array: &[Value]) -> Result<i64, Fault> {
    array.iter().map(|item| member(members(item)?, "curly").and_then(int)).try_fold(0, add)
}

fn count_the_entities(text: &str) -> Value {
    let count = |wanted: char| Value::Int(i64::try_from(text.matches(wanted).count()).unwrap_or(i64::MAX));
    let counts = [
        ("ctLeftAngleBrackets", '<'),
        ("ctRightAngleBrackets", '>'),
        ("ctAmpersands", '&'),
        ("ctApostrophes", '\''),
        ("ctQuotes", '"'),
    ];
    Value::Struct(counts.map(|(name, wanted)| (name.to_owned(), count(wanted))).into())
}

fn sum_of_stooges(stooges: &Members) -> Result<i64, Fault> {
    ["moe", "larry", "curly"].into_iter().map(|name| member(stooges, name).and_then(int)).try_fold(0, add)
}

fn first_and_last(array: &[Value]) -> Result<Value, Fault> {
    match (array.first(), array.last()) {
        (Some(Value::String(first)), Some(Value::String(last))) => Ok(Value::String(format!("{first}{last}"))),
        _ => Err(BAD_OPTION.fault("the array does not begin and end with a string")),
    }
}

fn first_of_april(calendar: &Members) -> Result<i64, Fault> {
    let inside = |calendar, name| member(calendar, name).and_then(members);
    sum_of_stooges(inside(inside(inside(calendar, "2000")?, "04")?, "01")?)
}

fn multiples(number: i64) -> Result<Value, Fault> {
    let times = |factor: i64| number.checked_mul(factor).map(Value::Int).ok_or_else(too_large);
    let members = [("times10", 10), ("times100", 100), ("times1000", 1000)];
    let members = members.map(|(name, factor)| times(factor).map(|value| (name.to_owned(), value)));
    members.into_iter().collect::<Result<_, _>>().map(Value::Struct)
}

fn add(sum: i64, next: Result<i64, Fault>) -> Result<i64, Fault> {
    sum.checked_add(next?).ok_or_else(too_large)
}

fn too_large() -> Fault {
    BAD_OPTION.fault("the result overflows 64 bits")
}

fn int(value: &Value) -> Result<i64, Fault> {
    match value {
        Value::Int(number) => Ok(*number),
        _ => Err(BAD_OPTION.fault("expected an int member")),
    }
}

fn members(value: &Value) -> Result<&Members, Fault> {
    match value {
        Value::Struct(members) => Ok(members),
        _ => Err(BAD_OPTION.fault("expected a struct member")),
    }
}

fn member<'a>(members: &'a Members, name: &str) -> Result<&'a Value, Fault> {
    members.get(name).ok_or_else(|| BAD_OPTION.fault(format!("missing member '{name}'")))
}

#[cfg(test)]
mod tests {
    use super::*;

    fn record(members: &[(&str, Value)]) -> Members {
        members.iter().map(|(name, value)| ((*name).to_owned(), value.clone())).collect()
    }

    fn stooges(moe: i64, larry: i64, curly: i64) -> Members {
        record(&[("moe", moe.into()), ("larry", larry.into()), ("curly", curly.into())])
    }

    #[test]
    fn results_match_the_specification() {
        let array = [stooges(1, 2, 3), stooges(4, 5, -6)].map(Value::Struct);
        assert_eq!(sum_of_curlies(&array), Ok(-3));
        let counts = record(&[
            ("ctLeftAngleBrackets", 2.into()),
            ("ctRightAngleBrackets", 1.into()),
            ("ctAmpersands", 3.into()),
            ("ctApostrophes", 1.into()),
            ("ctQuotes", 4.into()),
        ]);
        assert_eq!(count_the_entities("<<>&&&'\"\"\"\""), Value::Struct(counts));
        assert_eq!(sum_of_stooges(&stooges(1, 2, 3)), Ok(6));
        assert_eq!(first_and_last(&["Wed", "x", "nesday"].map(Value::from)), Ok(Value::from("Wednesday")));
        let inside = |name, members| record(&[(name, Value::Struct(members))]);
        assert_eq!(first_of_april(&inside("2000", inside("04", inside("01", stooges(10, 20, 30))))), Ok(60));
        let times = record(&[("times10", 70.into()), ("times100", 700.into()), ("times1000", 7000.into())]);
        assert_eq!(multiples(7), Ok(Value::Struct(times)));
    }

    #[test]
    fn invalid_arguments_return_faults() {
        assert!(sum_of_curlies(&[Value::Int(1)]).is_err());
        assert!(sum_of_stooges(&record(&[("moe", 1.into())])).is_err());
        assert!(sum_of_stooges(&stooges(i64::MAX, 1, 0)).is_err());
        assert!(first_and_last(&[]).is_err());
        assert!(first_of_april(&record(&[("2000", 1.into())])).is_err());
        assert!(multiples(i64::MAX).is_err());
    }
}
