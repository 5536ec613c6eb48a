<?xml version="1.0" encoding="UTF-8"?>
<!-- A customer's file in pain.001.001.05: salaries and one supplier. -->
<p:Document xmlns:p="urn:iso:std:iso:20022:tech:xsd:pain.001.001.05" xmlns:xsi="http://www.w3.org/2001/XMLSchema-instance">
  <p:CstmrCdtTrfInitn>
    <p:GrpHdr>
      <p:MsgId>STEPPE-2026-11-05</p:MsgId>
      <p:CreDtTm>2026-11-20T17:45:00</p:CreDtTm>
      <p:NbOfTxs>3</p:NbOfTxs>
      <p:CtrlSum>4550.755</p:CtrlSum>
      <p:InitgPty>
        <p:Nm>Steppe &amp; Söhne</p:Nm>
        <p:Id><p:OrgId><p:AnyBIC>STEPKZKA</p:AnyBIC></p:OrgId></p:Id>
      </p:InitgPty>
    </p:GrpHdr>
    <p:PmtInf>
      <p:PmtInfId>SALARIES</p:PmtInfId>
      <p:PmtMtd>TRF</p:PmtMtd>
      <p:BtchBookg>true</p:BtchBookg>
      <p:NbOfTxs>2</p:NbOfTxs>
      <p:CtrlSum>4500.75</p:CtrlSum>
      <p:PmtTpInf><p:SvcLvl><p:Cd>SEPA</p:Cd></p:SvcLvl><p:CtgyPurp><p:Cd>SALA</p:Cd></p:CtgyPurp></p:PmtTpInf>
      <p:ReqdExctnDt>2026-11-25</p:ReqdExctnDt>
      <p:Dbtr><p:Nm>Steppe &amp; Söhne</p:Nm></p:Dbtr>
      <p:DbtrAcct><p:Id><p:IBAN>KZ869980000000000001</p:IBAN></p:Id><p:Ccy>EUR</p:Ccy></p:DbtrAcct>
      <p:DbtrAgt><p:FinInstnId><p:BICFI>TULPKZKA</p:BICFI></p:FinInstnId></p:DbtrAgt>
      <p:ChrgBr>SLEV</p:ChrgBr>
      <p:CdtTrfTxInf>
        <p:PmtId><p:InstrId>S-1</p:InstrId><p:EndToEndId>SAL-11-0001</p:EndToEndId></p:PmtId>
        <p:Amt><p:InstdAmt Ccy="EUR">2500.75</p:InstdAmt></p:Amt>
        <p:Cdtr><p:Nm>Aigerim Sadykova</p:Nm></p:Cdtr>
        <p:CdtrAcct><p:Id><p:IBAN>KZ599980000000000002</p:IBAN></p:Id></p:CdtrAcct>
        <p:RmtInf><p:Ustrd>Salary November</p:Ustrd><p:Ustrd>thank you</p:Ustrd></p:RmtInf>
      </p:CdtTrfTxInf>
      <p:CdtTrfTxInf>
        <p:PmtId><p:EndToEndId>SAL-11-0002</p:EndToEndId></p:PmtId>
        <p:Amt><p:InstdAmt Ccy="EUR">2000</p:InstdAmt></p:Amt>
        <p:CdtrAgt><p:FinInstnId><p:BICFI>DEUTDEFF</p:BICFI></p:FinInstnId></p:CdtrAgt>
        <p:Cdtr><p:Nm><![CDATA[Jörg & Partner]]></p:Nm></p:Cdtr>
        <p:CdtrAcct><p:Id><p:IBAN>DE73370400440000000007</p:IBAN></p:Id></p:CdtrAcct>
        <p:Purp><p:Cd>BONU</p:Cd></p:Purp>
        <p:RmtInf><p:Strd><p:CdtrRefInf><p:Ref>RF18539007547034</p:Ref></p:CdtrRefInf></p:Strd></p:RmtInf>
      </p:CdtTrfTxInf>
    </p:PmtInf>
    <p:PmtInf>
      <p:PmtInfId>SUPPLIER</p:PmtInfId>
      <p:PmtMtd>TRF</p:PmtMtd>
      <p:ReqdExctnDt>2026-11-26</p:ReqdExctnDt>
      <p:Dbtr><p:Nm>Steppe &amp; Söhne</p:Nm></p:Dbtr>
      <p:DbtrAcct><p:Id><p:IBAN>KZ869980000000000001</p:IBAN></p:Id></p:DbtrAcct>
      <p:DbtrAgt><p:FinInstnId><p:ClrSysMmbId><p:MmbId>998</p:MmbId></p:ClrSysMmbId></p:FinInstnId></p:DbtrAgt>
      <p:CdtTrfTxInf>
        <p:PmtId><p:EndToEndId>INV-77</p:EndToEndId></p:PmtId>
        <p:Amt><p:InstdAmt Ccy="KWD">50.005</p:InstdAmt></p:Amt>
        <p:Cdtr><p:Nm>Gulf Parts</p:Nm></p:Cdtr>
        <p:CdtrAcct><p:Id><p:Othr><p:Id>0007-123</p:Id><p:SchmeNm><p:Cd>BBAN</p:Cd></p:SchmeNm></p:Othr></p:Id></p:CdtrAcct>
      </p:CdtTrfTxInf>
    </p:PmtInf>
  </p:CstmrCdtTrfInitn>
</p:Document>
