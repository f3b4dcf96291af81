//! The enumerations in an ACL, with their numbers in Kafka's protocol and their names in Kafka's tools.

/// Defines an enumeration whose variants have a number and a name. Both are permanent.
macro_rules! codes {
    ($(#[$doc:meta])* $name:ident { $($(#[$variant_doc:meta])* $variant:ident = $code:literal,)* }) => {
        $(#[$doc])*
        #[derive(Clone, Copy, Debug, PartialEq, Eq, PartialOrd, Ord, Hash)]
        pub enum $name {
            $($(#[$variant_doc])* $variant = $code,)*
        }

        impl $name {
            pub const EVERY: &'static [Self] = &[$(Self::$variant,)*];

            pub const fn code(self) -> i8 {
                self as i8
            }

            pub fn with_code(code: i8) -> Option<Self> {
                Self::EVERY.iter().copied().find(|value| value.code() == code)
            }

            pub const fn as_str(self) -> &'static str {
                match self {
                    $(Self::$variant => stringify!($variant),)*
                }
            }

            pub fn parse(text: &str) -> Option<Self> {
                Self::EVERY.iter().copied().find(|value| value.as_str() == text)
            }
        }
    };
}
pub(super) use codes;

codes! {
    AclResourceType {
        Topic = 2,
        Group = 3,
        Cluster = 4,
        TransactionalId = 5,
        DelegationToken = 6,
        User = 7,
    }
}

codes! {
    AclPattern {
        Literal = 3,
        Prefixed = 4,
    }
}

codes! {
    AclPermission {
        Deny = 2,
        Allow = 3,
    }
}

codes! {
    AclOperation {
        All = 2,
        Read = 3,
        Write = 4,
        Create = 5,
        Delete = 6,
        Alter = 7,
        Describe = 8,
        ClusterAction = 9,
        DescribeConfigs = 10,
        AlterConfigs = 11,
        IdempotentWrite = 12,
        CreateTokens = 13,
        DescribeTokens = 14,
        TwoPhaseCommit = 15,
    }
}

impl AclOperation {
    /// Whether an ACL that allows this operation also allows the other one. A denial implies nothing.
    pub(super) const fn implies(self, other: Self) -> bool {
        matches!(
            (self, other),
            (
                Self::Read | Self::Write | Self::Delete | Self::Alter,
                Self::Describe
            ) | (Self::AlterConfigs, Self::DescribeConfigs)
        )
    }
}
