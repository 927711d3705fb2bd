//! Encodes and decodes XML-RPC.

use std::error::Error;

use synod::xmlrpc::{self, Call, Fault, Limits, Value};

fn main() -> Result<(), Box<dyn Error>> {
    let limits = Limits { body_bytes: 1 << 20, depth: 32, values: 1000 };
    let (mut request, mut response) = (Vec::new(), Vec::new());
    xmlrpc::to_call("add", &(1, 2), &mut request)?;

    let call = Call::parse(str::from_utf8(&request)?, &limits)?;
    assert_eq!(call.method(), "add");
    let (a, b): (i32, i32) = call.params()?;
    xmlrpc::to_response(&(a + b), &mut response)?;

    let result: Result<Value, Fault> = xmlrpc::from_response(&response, &limits)?;
    assert_ne!(result, Err(Fault { code: 1, string: "overflow".to_owned() }));
    assert_eq!(count_scalars(&xmlrpc::from_fragment(&xmlrpc::to_fragment(&result?)?)?), 1);
    Ok(())
}

fn count_scalars(value: &Value) -> usize {
    match value {
        Value::Int(_)
        | Value::Boolean(_)
        | Value::Double(_)
        | Value::String(_)
        | Value::DateTime(_)
        | Value::Base64(_) => 1,
        Value::Array(items) => items.iter().map(count_scalars).sum(),
        Value::Struct(members) => members.values().map(count_scalars).sum(),
        Value::Nil => 0,
    }
}
