//! The one suite, over both backends.

mod memory {
    crate::behaviour_suite!(async || Some(crate::tests::Memory::new()));
}

mod sqlite {
    crate::behaviour_suite!(async || Some(crate::tests::Sqlite::new()));
}
