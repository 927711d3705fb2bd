use super::*;

const FILE: &str = r#"
context = "home"
[contexts.home]
connect = ["home:1"]
[contexts.prod]
connect = ["p:1", "p:2"]
user = "alice"
tls_ca = "prod-ca.pem"
"#;

fn parse(text: &str) -> Result<ContextFile, String> {
    ContextFile::parse("/etc/synod/config.toml".into(), text)
}

#[test]
fn options_override_environment_which_overrides_file() {
    use Origin::{Environment, File, Option};
    let file = parse(FILE).unwrap();
    let given = |value: &str, origin| Some(Given { value: value.to_owned(), origin });
    let none = || None::<Given<String>>;
    // The context, addresses and user from options and environment, and the expected result.
    for (context, connect, user, expected) in [
        (none(), none(), none(), [given("home", File), given("home:1", File), None, None]),
        (none(), given("x:1", Environment), none(), [None, given("x:1", Environment), None, None]),
        (
            none(),
            given("x:1", Option),
            given("bob", Environment),
            [None, given("x:1", Option), given("bob", Environment), None],
        ),
        (
            given("prod", Environment),
            none(),
            none(),
            [
                given("prod", Environment),
                given("p:1,p:2", File),
                given("alice", File),
                given("/etc/synod/prod-ca.pem", File),
            ],
        ),
        (
            given("prod", Environment),
            given("x:1", Environment),
            given("bob", Option),
            [
                given("prod", Environment),
                given("x:1", Environment),
                given("bob", Option),
                given("/etc/synod/prod-ca.pem", File),
            ],
        ),
        (
            given("prod", Option),
            given("x:1", Environment),
            given("bob", Environment),
            [
                given("prod", Option),
                given("p:1,p:2", File),
                given("alice", File),
                given("/etc/synod/prod-ca.pem", File),
            ],
        ),
        (
            given("home", Option),
            given("x:1", Option),
            given("bob", Environment),
            [given("home", Option), given("x:1", Option), given("bob", Environment), None],
        ),
    ] {
        let args = ConnectArgs {
            connect: connect.map(|Given { value, origin }| Given { value: vec![value], origin }),
            user,
            context,
            ..ConnectArgs::default()
        };
        let takes_default = args.connect.is_none();
        let found = Connection::choose(&args, &file, takes_default).unwrap();
        let connect = found.connect.map(|Given { value, origin }| Given { value: value.join(","), origin });
        let tls_ca = found.tls_ca.map(|Given { value, origin }| Given { value: value.display().to_string(), origin });
        assert_eq!([found.context, connect, found.user, tls_ca], expected, "{args:?}");
    }
    // Commands that would write to any cluster they find do not use the default context.
    assert_eq!(Connection::choose(&ConnectArgs::default(), &file, false), Ok(Connection::default()));
}

#[test]
fn user_option_requires_a_cluster_address() {
    let user = |origin| Some(Given { value: "alice".to_owned(), origin });
    let without_address = Connection { user: user(Origin::Option), ..Connection::default() };
    assert!(without_address.addresses().unwrap_err().to_string().contains("--user applies to a running cluster"));
    // An unused environment variable is no error, because it may be meant for other commands.
    let idle = Connection { user: user(Origin::Environment), ..Connection::default() };
    assert_eq!(idle.addresses().unwrap(), None);
}

#[test]
fn context_file_errors_name_location_and_valid_choices() {
    for (text, expected) in [
        ("contxt = 'a'", &["line 1", "unknown field `contxt`", "`context`", "`contexts`"][..]),
        (
            "[contexts.a]\nconnect = ['a:1']\nsecret = 'hunter2'",
            &["line 3", "unknown field `secret`", "`connect`", "`user`", "`tls_ca`"],
        ),
        ("[contexts.a]\nuser = 'x'", &["line 1", "missing field `connect`"]),
        ("[contexts.a]\nconnect = []", &["context 'a'", "needs at least one address"]),
        ("[contexts.a]\nconnect = ['a:1', 'b']", &["context 'a'", "'b'", "expected HOST:PORT"]),
        ("[contexts.a]\nconnect = 'a:1'", &["line 2", "expected a sequence"]),
        ("[contexts.a", &["line 1"]),
    ] {
        let error = parse(text).unwrap_err();
        assert!(error.starts_with("/etc/synod/config.toml") && !error.contains("hunter2"), "{text}: {error}");
        expected.iter().for_each(|expected| assert!(error.contains(expected), "{text}: no '{expected}' in {error}"));
    }
    let unknown = parse(FILE).unwrap().context("prd").unwrap_err();
    assert_eq!(unknown, "unknown context 'prd': /etc/synod/config.toml defines home, prod");
    assert!(parse("").unwrap().context("prod").unwrap_err().ends_with("defines none"));
}
