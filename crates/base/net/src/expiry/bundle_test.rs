//! Which certificate of a chain or a bundle is reported.

use std::time::{Duration, SystemTime};

use flotilla_types::Timestamp;
use rcgen::{CertificateParams, DnType, Issuer, KeyPair};
use rustls::pki_types::CertificateDer;

use super::{Bundle, Expiries};

struct Holder(CertificateParams, KeyPair);

impl Holder {
    fn new(name: &str) -> Self {
        let mut params = CertificateParams::default();
        params.distinguished_name.push(DnType::CommonName, name);
        Self(params, KeyPair::generate().unwrap())
    }

    fn signed_by(&self, issuer: &Self, until_second: u64) -> CertificateDer<'static> {
        let mut params = self.0.clone();
        params.not_before = SystemTime::UNIX_EPOCH.into();
        params.not_after = (SystemTime::UNIX_EPOCH + Duration::from_secs(until_second)).into();
        let issuer = Issuer::from_params(&issuer.0, &issuer.1);
        params.signed_by(&self.1, &issuer).unwrap().der().clone()
    }

    fn root(&self, until_second: u64) -> CertificateDer<'static> {
        self.signed_by(self, until_second)
    }
}

fn first(expiries: &Expiries, now_second: i64) -> Option<(&str, i64)> {
    let expiry = expiries.first(Timestamp::from_millis(now_second * 1_000))?;
    Some((&expiry.certificate, expiry.at.as_millis() / 1_000))
}

#[test]
fn chain_ends_with_its_earliest_certificate_even_if_that_has_expired() {
    let [node, issuing, root] = ["node", "issuing", "root"].map(Holder::new);
    for (ends, expected) in [
        ([1, 9, 9], r#""CN=node" in chain"#),
        ([9, 1, 9], r#""CN=issuing" in chain"#),
        ([9, 9, 1], r#""CN=root" in ca"#),
    ] {
        // Each file also has a renewed copy that the other end does not use.
        let chain = vec![
            node.signed_by(&issuing, ends[0]),
            root.root(20),
            issuing.signed_by(&root, ends[1]),
        ];
        let ca = vec![issuing.signed_by(&root, 20), root.root(ends[2])];
        let path = Expiries::of_path(&Bundle::new("chain", chain), &Bundle::new("ca", ca));
        assert_eq!(first(&path, 5), Some((expected, 1)));
    }
}

#[test]
fn root_is_renewed_only_by_one_with_its_key() {
    let [node, root, namesake] = ["node", "root", "root"].map(Holder::new);
    let chain = Bundle::new("chain", vec![node.signed_by(&root, 9)]);
    let ca = Bundle::new("ca", vec![root.root(2), namesake.root(20), root.root(5)]);
    let path = Expiries::of_path(&chain, &ca);
    assert_eq!(first(&path, 0).unwrap().1, 5);
    let others = Expiries::of_others(&[&chain, &ca], &[&path]);
    assert_eq!(first(&others, 0).unwrap().1, 20);
}

#[test]
fn long_expired_authority_is_ignored_unless_it_is_the_last() {
    let ca = Bundle::new(
        "ca",
        vec![Holder::new("old").root(2), Holder::new("new").root(9)],
    );
    let expiries = Expiries::of_client(&Bundle::default(), &ca);
    let ends = [0, 5, 15 * 86_400].map(|now| first(&expiries, now).unwrap().1);
    assert_eq!(ends, [2, 2, 9]);
}

#[test]
fn cross_signed_authorities_have_an_end() {
    let [node, a, b] = ["node", "a", "b"].map(Holder::new);
    let chain = vec![
        node.signed_by(&a, 9),
        a.signed_by(&b, 8),
        b.signed_by(&a, 7),
    ];
    let path = Expiries::of_path(&Bundle::new("chain", chain), &Bundle::default());
    assert_eq!(first(&path, 0).unwrap().1, 7);
}
