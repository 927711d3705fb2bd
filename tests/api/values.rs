//! Stored values: each one round-trips or is refused, and Rust, Python and the shell read what the others wrote.

use std::collections::BTreeMap;
use std::fmt::Debug;
use std::fs;
use std::process::Command;
use std::time::Duration;

use proptest::collection::{btree_map, vec};
use proptest::option;
use proptest::prelude::*;
use proptest::test_runner::TestRunner;
use serde::de::DeserializeOwned;
use serde::{Deserialize, Serialize};
use serde_json::{Value as Json, json};
use synod::client::{Builder, Bytes, Client, ErrorKind};

use crate::support::nodes::{Nodes, address_of};
use crate::support::process::Ran;
use crate::support::shell::Shell;

/// The types of serde's data model, nested in any way.
#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
enum Data {
    Empty,
    Unit(()),
    Integers(i64, u64, u8, bool),
    Floats(f32, f64),
    Text(String, char),
    Bytes(Bytes),
    Optional(Option<Box<Self>>),
    List(Vec<Option<Self>>),
    ByName(BTreeMap<String, Option<Self>>),
    ByNumber(BTreeMap<i64, Self>, BTreeMap<u64, bool>),
    Fields { plain: Option<Box<Self>>, twice: Option<Option<bool>>, wrapped: Newtype },
}

#[derive(Clone, Debug, PartialEq, Serialize, Deserialize)]
struct Newtype(Option<bool>);

impl Data {
    /// The documented rule, so that refusing too much fails the test too.
    fn is_storable(&self) -> bool {
        let is_xml = |c: char| matches!(c, '\t' | '\n' | '\r' | ' '..='\u{fffd}' | '\u{10000}'..);
        let is_present = |data: Option<&Self>| data.is_some_and(Self::is_storable);
        match self {
            Self::Empty | Self::Bytes(_) => true,
            Self::Unit(()) => false,
            Self::Integers(_, wide, ..) => i64::try_from(*wide).is_ok(),
            Self::Floats(single, double) => single.is_finite() && double.is_finite(),
            Self::Text(text, last) => text.chars().chain([*last]).all(is_xml),
            Self::Optional(data) => is_present(data.as_deref()),
            Self::List(list) => list.iter().all(|data| is_present(data.as_ref())),
            Self::ByName(map) => map.iter().all(|(name, data)| name.chars().all(is_xml) && is_present(data.as_ref())),
            Self::ByNumber(map, _) => map.values().all(Self::is_storable),
            Self::Fields { plain, twice, wrapped } => {
                plain.as_deref().is_none_or(Self::is_storable) && *twice != Some(None) && wrapped.0.is_some()
            }
        }
    }
}

fn any_data() -> impl Strategy<Value = Data> {
    const TEXT: &str = "[ \t\r\n<&>a1é😀]{0,4}";
    let leaf = prop_oneof![
        4 => Just(Data::Empty),
        1 => Just(Data::Unit(())),
        4 => any::<(i64, u64, u8, bool)>().prop_map(|(signed, wide, small, flag)| Data::Integers(signed, wide, small, flag)),
        4 => (prop::num::f32::ANY, prop::num::f64::ANY).prop_map(|(single, double)| Data::Floats(single, double)),
        4 => (TEXT, any::<char>()).prop_map(|(text, last)| Data::Text(text, last)),
        4 => vec(any::<u8>(), 0..5).prop_map(|bytes| Data::Bytes(Bytes(bytes))),
    ];
    leaf.prop_recursive(3, 12, 2, |inner| {
        let (optional, flag) = (|| option::weighted(0.8, inner.clone()), || option::weighted(0.8, any::<bool>()));
        prop_oneof![
            optional().prop_map(|data| Data::Optional(data.map(Box::new))),
            vec(optional(), 0..3).prop_map(Data::List),
            btree_map(TEXT, optional(), 0..3).prop_map(Data::ByName),
            (btree_map(any::<i64>(), inner.clone(), 0..3), btree_map(any::<u64>(), any::<bool>(), 0..3))
                .prop_map(|(signed, unsigned)| Data::ByNumber(signed, unsigned)),
            (optional(), option::of(flag()), flag()).prop_map(|(plain, twice, wrapped)| {
                Data::Fields { plain: plain.map(Box::new), twice, wrapped: Newtype(wrapped) }
            }),
        ]
    })
}

fn connect(nodes: &Nodes) -> Client {
    Builder::new([address_of(nodes.ports.first())]).deadline(Duration::from_secs(60)).connect().unwrap()
}

#[track_caller]
fn read<T: DeserializeOwned>(client: &Client, key: &str) -> T {
    client.get(key).unwrap().unwrap().value
}

/// Stores a value and reads it back; `None` if it is refused.
fn read_back<T: Serialize + DeserializeOwned + Debug>(client: &Client, value: &T) -> Option<T> {
    let Err(error) = client.put("k", value) else { return Some(read(client, "k")) };
    assert!(error.kind() == ErrorKind::InvalidInput && error.is_definite(), "{value:?}: {error}");
    None
}

#[test]
fn a_value_round_trips_or_is_refused() {
    let nodes = Nodes::production(1);
    let client = connect(&nodes);
    assert_eq!(read_back(&client, &BTreeMap::from([('a', Some(1)), ('b', None)])), None);
    assert_eq!(read_back(&client, &7.038_531e-26_f32), Some(7.038_531e-26), "a double would round it to its neighbour");
    let config = ProptestConfig { cases: 500, failure_persistence: None, ..ProptestConfig::default() };
    let checked = TestRunner::new(config).run(&any_data(), |data| {
        // `Debug` distinguishes -0.0 from 0.0.
        let expected = format!("{:?}", data.is_storable().then_some(&data));
        prop_assert_eq!(format!("{:?}", read_back(&client, &data)), expected);
        Ok(())
    });
    checked.unwrap();
}

#[test]
fn a_none_field_reads_back_as_none_and_a_missing_one_as_its_default() {
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Settings {
        #[serde(default = "three")]
        retries: Option<u8>,
        #[serde(flatten)]
        inner: Inner,
    }
    #[derive(Debug, Default, PartialEq, Serialize, Deserialize)]
    struct Inner {
        note: Option<String>,
    }
    fn three() -> Option<u8> {
        Some(3)
    }
    let nodes = Nodes::production(1);
    let client = connect(&nodes);
    assert_eq!(read_back(&client, &Settings::default()), Some(Settings::default()));
    assert_eq!(read::<BTreeMap<String, u8>>(&client, "k"), BTreeMap::new(), "a type without None has no such fields");
    let _: Json = client.call("kv.put", &("called", Settings::default())).unwrap();
    assert_eq!(read::<Settings>(&client, "called"), Settings::default());
    client.put("older", &Inner::default()).unwrap();
    assert_eq!(read::<Settings>(&client, "older"), Settings { retries: three(), ..Settings::default() });
}

/// Writes `python`, and checks the values of all three clients. `repr` distinguishes 5.0 from 5, and `True` from 1.
const PYTHON: &str = r#"
import sys
sys.path.insert(0, sys.argv[1])
from synod import Cluster

value = [
    "Empty",
    {"Integers": [-2**63, 2**53 + 1, 1, True]},
    {"Floats": [5.0, 1e12]},
    {"Text": [" <a>\r\n", "\xe9"]},
    {"Bytes": b"\0\xff"},
    {"ByNumber": [{"-7": "Empty"}, {}]},
    {"Fields": {"$none": ["plain", "twice"], "wrapped": False}},
]
with Cluster(sys.argv[2], timeout=60) as cluster:
    cluster.kv.put("python", value)
    for key, expected in dict(rust=value, python=value, shell=value, number=5, text="5", bytes=b"\0\xff").items():
        found = cluster.kv.get(key)
        assert repr(found) == repr(expected), (key, found)
"#;

#[test]
fn each_client_reads_what_the_others_wrote() {
    let (in_rust, in_json): (Vec<Data>, Vec<Json>) = [
        (Data::Empty, json!("Empty")),
        (Data::Integers(i64::MIN, (1 << 53) + 1, 1, true), json!({"Integers": [i64::MIN, (1_u64 << 53) + 1, 1, true]})),
        (Data::Floats(5.0, 1e12), json!({"Floats": [5.0, 1e12]})),
        (Data::Text(" <a>\r\n".into(), 'é'), json!({"Text": [" <a>\r\n", "é"]})),
        (Data::Bytes(Bytes(vec![0, 255])), json!({"Bytes": {"base64": "AP8="}})),
        (Data::ByNumber([(-7, Data::Empty)].into(), [].into()), json!({"ByNumber": [{"-7": "Empty"}, {}]})),
        (
            Data::Fields { plain: None, twice: None, wrapped: Newtype(Some(false)) },
            json!({"Fields": {"$none": ["plain", "twice"], "wrapped": false}}),
        ),
    ]
    .into_iter()
    .unzip();
    let nodes = Nodes::production(1);
    let (client, address) = (connect(&nodes), address_of(nodes.ports.first()));
    let shell = || Shell::connect(nodes.ports.first());

    client.put("rust", &in_rust).unwrap();
    let file = nodes.data().join("bytes");
    fs::write(&file, [0, 255]).unwrap();
    shell().commands(["put number 5", "put text '5'", &format!("put bytes --from '{}'", file.display())]).success();
    let line = json!({"key": "shell", "value": in_json}).to_string();
    Shell::bare().with(["import", "--connect", &address, "-"]).run(&line).assert_exit(0);
    let module_dir = concat!(env!("CARGO_MANIFEST_DIR"), "/client/python");
    Ran::run(Command::new("python3").args(["-I", "-B", "-c", PYTHON, module_dir, &address]), "").assert_exit(0);

    for key in ["rust", "python", "shell"] {
        assert_eq!(read::<Vec<Data>>(&client, key), in_rust, "{key}");
        let ran = shell().with(["--output", "json", "get", key]).run("");
        assert_eq!(serde_json::from_str::<Json>(&ran.stdout).unwrap()["typed_value"], json!(in_json), "{key}");
    }
    assert_eq!(read::<u8>(&client, "number"), 5);
    assert_eq!(read::<String>(&client, "text"), "5");
    assert_eq!(read::<Bytes>(&client, "bytes").0, [0, 255]);
}
